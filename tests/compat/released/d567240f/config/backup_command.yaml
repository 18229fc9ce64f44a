node: {id: 1, name: n1}
postgres:
  data_directory: /var/lib/postgresql/15/main
  conninfo: host=10.0.0.11 port=5432 user=repld dbname=repld
  backup:
    tool: command
    list: find /mnt/backup -name backup_manifest -printf "%T@ %h\n"
    restore: cp -a %b/. %d
    wal: cp /mnt/archive/%f %p
peer: {advertise: '10.0.0.11:7432'}
