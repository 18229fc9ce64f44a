# Settings of one host. "replctl setup" writes /etc/repld/repld.yaml; "replctl config check" validates it and
# lists the effective values. A commented line shows the default, or an example where it says so.
# Settings of the whole cluster (lease_duration, max_lag, synchronous, ...) are not set here but
# with "replctl cluster settings KEY VALUE".

node:
  id: 1                  # 1 or more; no other node of the cluster has it
  name: n1               # lower-case letters, digits, "_" and "-"; no other node has it
  # role: data           # "witness": votes, has no PostgreSQL
  # location: default    # free text; of equal candidates one in the primary's location wins
  # priority: 100        # of equal candidates the highest wins; 0: never primary by itself

postgres:                # leave the whole section out on a witness
  data_directory: /var/lib/postgresql/15/main
  # The programs of the server; by default found from the version of the data directory.
  # bin_directory: /usr/lib/postgresql/15/bin
  # How other hosts reach this server. Without a password: repld makes one and gives it to every host
  # ("replctl cluster password" changes it).
  conninfo: host=10.0.0.11 port=5432 user=repld dbname=repld
  # The local superuser connection; by default through the Unix socket of the running server.
  # local_conninfo: host=/var/run/postgresql user=postgres dbname=postgres
  # Commands to use instead of pg_ctl, for example where systemd starts the server. "start" and "stop" are enough.
  # Each command with sudo needs a rule in /etc/sudoers.d/repld. None may go on in the background.
  # In a restart, repld stops the server first; "restart" starts it again.
  # service:
  #   start: sudo systemctl start postgresql@15-main
  #   stop: sudo systemctl stop postgresql@15-main
  #   restart: sudo systemctl restart postgresql@15-main
  #   reload: sudo systemctl reload postgresql@15-main
  #   promote: sudo pg_ctlcluster 15 main promote
  # A command that restores a backup to the folder %d; with it clones do not burden a member.
  # clone_command: pgbackrest --stanza=main --delta --pg1-path=%d restore    # an example
  # Where "replctl cluster restore" takes backups from. The page on restoring has an example of own commands.
  # backup:
  #   tool: pgbackrest                   # an example; or "barman", or "command"
  #   name: main                         # an example; the stanza of pgBackRest, the server of Barman
  #   options: --config=/etc/pgbackrest/shop.conf                            # an example
  # A command that switches the host of node %n (id %i) off, for certain, before it ends with exit code 0. With
  # it a failover does not wait for the lease of a primary that a majority does not hear.
  # fence_command: /usr/local/bin/power-off %n                             # an example
  # Values that "replctl cluster upgrade" cannot derive from those above. All keys but "to" may be left out.
  # upgrade:
  #   to: 17               # an example; the major version that this is for
  #   data_directory: /srv/pg17            # an example
  #   start: sudo /usr/local/bin/pg17 start                                  # an example; also stop, restart, reload, promote
  # Settings of this server while it is a standby; kept when it is cloned or rewound. Taking a line away
  # changes nothing; ALTER SYSTEM RESET does.
  # standby:
  #   recovery_min_apply_delay: 1h       # an example; such a standby is never promoted by itself
  #   restore_command: pgbackrest --stanza=main archive-get %f "%p"          # an example
  #   archive_cleanup_command: pg_archivecleanup /srv/archive %r             # an example

# guard:                 # the program that fences PostgreSQL when repld does not renew the lease
#   enabled: on          # "off": when repld hangs, PostgreSQL stays writable; every status warns
#   program: /usr/bin/repld-guard        # an example; by default beside repld itself
#   watchdog: /dev/watchdog              # an example; only for a guard that repld starts itself

# PgBouncers whose clients wait through a planned switchover, so that no transaction fails. A list; the page on client
# connections of the manual has its keys.
# poolers:
#   - {console: host=/var/run/postgresql port=6432 user=pgbouncer dbname=pgbouncer}   # an example

peer:                    # the daemons of the cluster among themselves
  # listen: 0.0.0.0:7432
  # Where the other hosts reach this one; may be left out when "listen" names one address.
  advertise: 10.0.0.11:7432
  # key_file: /etc/repld/cluster.key     # the same on every host, mode 0600
  # Certificates of your own authority take its place; all three.
  # ca_file: /etc/repld/ca.crt           # an example; the authorities that sign for the nodes
  # cert_file: /etc/repld/node.crt       # an example; names the host of "advertise", or node.name
  # private_key_file: /etc/repld/node.key   # an example; mode 0600

# http:                  # health checks and metrics, read only; without this section it is off
#   listen: 127.0.0.1:8432               # an example; SIGHUP applies a change

# hooks:                 # commands that are told of events; the examples have repmgr's placeholders
#   before_promotion: /usr/local/bin/may-lead %n                         # an exit code other than 0 refuses
#   before_promotion_limit: 2s           # then the promotion goes on
#   promotion: /usr/local/bin/take-address %n                            # this node has become the primary
#   demotion: /usr/local/bin/drop-address %n                             # it is the primary no more
#   event: /usr/local/bin/tell-the-team %n %e %s "%t" "%d"
#   events: promoted, fence              # those that "event" runs for; by default all
#   scope: node          # "cluster": told of what happens to any node
#   shell: off           # "on": /bin/sh reads the commands
#   limit: 30s           # then a command is killed with its process group

# paths:
#   state: /var/lib/repld                # what this node has promised; mode 0700, never restored from a backup
#   run: /run/repld                      # sockets and pid

# log:
#   level: info          # debug, info, warning, error; SIGHUP applies a change
#   format: text         # "json": one object per line
