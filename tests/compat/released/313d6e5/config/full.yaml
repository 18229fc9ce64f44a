node: {id: 7, name: n-7_a, role: data, location: Berlin, priority: 0}
postgres:
  data_directory: /var/lib/postgresql/15/main
  bin_directory: /usr/lib/postgresql/15/bin
  conninfo: host=10.0.0.11 port=5432 user=repld dbname=repld
  local_conninfo: host=/var/run/postgresql user=postgres dbname=postgres
  service:
    start: sudo systemctl start postgresql@15-main
    stop: sudo systemctl stop postgresql@15-main
    restart: sudo systemctl restart postgresql@15-main
    reload: sudo systemctl reload postgresql@15-main
    promote: sudo pg_ctlcluster 15 main promote
  clone_command: pgbackrest --stanza=main --delta --pg1-path=%d restore
  standby:
    recovery_min_apply_delay: 1h
    restore_command: pgbackrest --stanza=main archive-get %f "%p"
    archive_cleanup_command: pg_archivecleanup /srv/archive %r
guard: {enabled: on, program: /usr/bin/repld-guard, watchdog: /dev/watchdog}
peer: {listen: '0.0.0.0:7432', advertise: '10.0.0.11:7432', key_file: /etc/repld/cluster.key}
http: {listen: '127.0.0.1:8432'}
paths: {state: /var/lib/repld, run: /run/repld}
log: {level: debug, format: json}
