# Settings of one host. Copy to /etc/repld/repld.yaml and edit; "replctl config check" judges it and
# lists the effective values. A commented line shows the default, or an example where it says so.
# What concerns the whole cluster (lease_duration, max_lag, synchronous, ...) is not set here but
# with "replctl cluster settings KEY VALUE".

node:
  id: 1                  # 1 or more; no other node of the cluster has it
  name: n1               # lower-case letters, digits, "_" and "-"; no other node has it
  # role: data           # "witness": votes, has no PostgreSQL
  # location: default    # free text; of equal candidates one in the primary's location wins
  # priority: 100        # of equal candidates the highest wins; 0: never primary

postgres:                # leave the whole section out on a witness
  data_directory: /var/lib/postgresql/15/main
  # The programs of the server; by default found from the version of the data directory.
  # bin_directory: /usr/lib/postgresql/15/bin
  # How other hosts reach this server. The password belongs into the password file (~/.pgpass).
  conninfo: host=10.0.0.11 port=5432 user=repld dbname=repld
  # The local superuser connection; by default through the Unix socket of the running server.
  # local_conninfo: host=/var/run/postgresql user=postgres dbname=postgres
  # Commands to use instead of pg_ctl, for example where systemd starts the server. Each is optional.
  # service:
  #   start: sudo systemctl start postgresql@15-main
  #   stop: sudo systemctl stop postgresql@15-main
  #   restart: sudo systemctl restart postgresql@15-main
  #   reload: sudo systemctl reload postgresql@15-main
  #   promote: sudo pg_ctlcluster 15 main promote
  # A command that restores a backup to the folder %d; with it clones do not burden a member.
  # clone_command: pgbackrest --stanza=main --delta --pg1-path=%d restore    # an example
  # What this server does while it is a standby; kept when it is cloned or rewound. Taking a line away
  # changes nothing; ALTER SYSTEM RESET does.
  # standby:
  #   recovery_min_apply_delay: 1h       # an example; such a standby is never promoted by itself
  #   restore_command: pgbackrest --stanza=main archive-get %f "%p"          # an example
  #   archive_cleanup_command: pg_archivecleanup /srv/archive %r             # an example

# guard:                 # the program that fences PostgreSQL when repld does not renew the lease
#   enabled: on          # "off": when repld hangs, PostgreSQL stays writable; every status warns
#   program: /usr/bin/repld-guard        # an example; by default beside repld itself
#   watchdog: /dev/watchdog              # an example; only for a guard that repld starts itself

peer:                    # the daemons of the cluster among themselves
  # listen: 0.0.0.0:7432
  # Where the other hosts reach this one; may be left out when "listen" names one address.
  advertise: 10.0.0.11:7432
  # key_file: /etc/repld/cluster.key     # the same on every host, mode 0600

# http:                  # health checks and metrics, read only; without this section it is off
#   listen: 127.0.0.1:8432               # an example; SIGHUP applies a change

# paths:
#   state: /var/lib/repld                # what this node has promised; mode 0700, never restored from a backup
#   run: /run/repld                      # sockets and pid

# log:
#   level: info          # debug, info, warning, error; SIGHUP applies a change
#   format: text         # "json": one object per line
