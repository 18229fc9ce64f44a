# Configuration of one host. "replctl setup" writes /etc/repld/repld.yaml; "replctl config check" validates it and
# lists the effective values. A commented line shows the default, or an example where it says so.
# Cluster settings (lease_duration, max_lag, synchronous, ...) do not belong in this file. Change them
# with "replctl cluster settings KEY VALUE".

node:
  id: 1                  # 1 or higher; unique in the cluster
  name: n1               # lower-case letters, digits, "_" and "-"; unique in the cluster
  # role: data           # or "witness", which votes but runs no PostgreSQL
  # location: default    # site or zone; among equal candidates, one in the primary's location is preferred
  # priority: 100        # among equal candidates, the highest wins; 0 is never promoted automatically
  # accept_warnings: [clone]   # an example; checks whose warnings "replctl doctor" lists as accepted

postgres:                # omit this section on a witness
  data_directory: /var/lib/postgresql/15/main
  # Directory of the server binaries; by default derived from the version of the data directory.
  # bin_directory: /usr/lib/postgresql/15/bin
  # How other hosts reach this server. Do not include a password: repld generates one and distributes it
  # ("replctl cluster password" changes it). Channel binding needs TLS and a scram-sha-256 rule.
  conninfo: host=10.0.0.11 port=5432 user=repld dbname=repld channel_binding=require
  # The local superuser connection; by default through the Unix socket of the running server.
  # local_conninfo: host=/var/run/postgresql user=postgres dbname=postgres
  # Commands to use instead of pg_ctl, for example where systemd starts the server. "start" and "stop" are enough.
  # Each sudo command needs a rule in /etc/sudoers.d/repld. Commands must not return before they have finished.
  # For a restart, repld stops the server first; "restart" starts it again.
  # service:
  #   start: sudo systemctl start postgresql@15-main
  #   stop: sudo systemctl stop postgresql@15-main
  #   restart: sudo systemctl restart postgresql@15-main
  #   reload: sudo systemctl reload postgresql@15-main
  #   promote: sudo pg_ctlcluster 15 main promote
  # Clone by restoring a backup into directory %d, instead of copying from a running member.
  # clone_command: pgbackrest --stanza=main --delta --pg1-path=%d restore    # an example
  # Backup source for "replctl cluster restore". See docs/restore.md for custom commands.
  # backup:
  #   tool: pgbackrest                   # an example; or "barman", or "command"
  #   name: main                         # an example; the pgBackRest stanza or Barman server name
  #   options: --config=/etc/pgbackrest/shop.conf                            # an example
  # Powers off the host of node %n (ID %i), and must exit with 0 only once that is certain. A failover then
  # does not wait for the lease of a primary that a majority cannot reach.
  # fence_command: /usr/local/bin/power-off %n                             # an example
  # Parameters that run code or access files, which "replctl cluster parameter" may change here.
  # allow_parameters: [archive_command, shared_preload_libraries]          # an example
  # Deliberate differences from other nodes, by their names in "replctl cluster diff".
  # accept_differences: [shared_buffers]                                   # an example
  # Values that "replctl cluster upgrade" cannot derive from those above. Only "to" is required.
  # upgrade:
  #   to: 17               # an example; the major version that these values apply to
  #   data_directory: /srv/pg17            # an example
  #   start: sudo /usr/local/bin/pg17 start                                  # an example; also stop, restart, reload, promote
  # PostgreSQL parameters for this server as a standby; they survive a clone or rewind. Removing a line
  # does not reset the parameter; use ALTER SYSTEM RESET.
  # standby:
  #   recovery_min_apply_delay: 1h       # an example; a delayed standby is never promoted automatically
  #   restore_command: pgbackrest --stanza=main archive-get %f "%p"          # an example
  #   archive_cleanup_command: pg_archivecleanup /srv/archive %r             # an example

# guard:                 # the process that fences PostgreSQL if repld fails to renew the lease
#   enabled: on          # with "off", PostgreSQL stays writable if repld hangs, and status commands warn
#   program: /usr/bin/repld-guard        # an example; by default in the same directory as repld
#   watchdog: /dev/watchdog              # an example; only for a guard that repld starts itself

# PgBouncer instances to pause during a switchover, so that no transaction fails.
# See docs/clients.md for the keys of each list entry.
# poolers:
#   - {console: host=/var/run/postgresql port=6432 user=pgbouncer dbname=pgbouncer}   # an example

peer:                    # communication between the daemons
  # listen: 0.0.0.0:7432
  # Address at which other hosts reach this one; optional if "listen" is a specific address.
  advertise: 10.0.0.11:7432
  # key_file: /etc/repld/cluster.key     # the same on every host, mode 0600
  # To use certificates from your own CA instead of the key, set all three of these.
  # ca_file: /etc/repld/ca.crt           # an example; the CAs that issue node certificates
  # cert_file: /etc/repld/node.crt       # an example; issued for the "advertise" host or for node.name
  # private_key_file: /etc/repld/node.key   # an example; mode 0600

# http:                  # read-only health checks, metrics and status page; disabled without this section
#   listen: 127.0.0.1:8432               # an example; SIGHUP applies a change

# hooks:                 # commands to run on events; the placeholders are the same as in repmgr
#   before_promotion: /usr/local/bin/may-lead %n                         # a non-zero exit code vetoes the promotion
#   before_promotion_limit: 2s           # timeout, after which the promotion proceeds
#   promotion: /usr/local/bin/start-jobs %n                              # runs when this node has become the primary
#   demotion: /usr/local/bin/stop-jobs %n                                # runs when it is no longer the primary
#   event: /usr/local/bin/tell-the-team %n %e %s "%t" "%d"
#   events: promoted, fence              # events that trigger "event"; by default all
#   scope: node          # "cluster" also runs hooks for events of other nodes
#   shell: off           # "on" runs the commands with /bin/sh
#   limit: 30s           # timeout, after which the command's process group is killed

# paths:
#   state: /var/lib/repld                # cluster state and votes; mode 0700; never restore it from a backup
#   run: /run/repld                      # sockets and PID file

# log:
#   level: info          # debug, info, warning, error; SIGHUP applies a change
#   format: text         # or "json", one object per line
