node: {id: 7, name: n7}
postgres:
  data_directory: /var/lib/postgresql/15/main
  conninfo: host=10.0.0.11 port=5432 user=repld dbname=repld
  backup: {tool: pgbackrest, name: main, options: --config=/etc/pgbackrest/shop.conf}
  fence_command: /usr/local/bin/power-off %n
  upgrade:
    to: 17
    data_directory: /srv/pg17
    start: sudo /usr/local/bin/pg17 start
    stop: sudo /usr/local/bin/pg17 stop
    restart: sudo /usr/local/bin/pg17 restart
    reload: sudo /usr/local/bin/pg17 reload
    promote: sudo /usr/local/bin/pg17 promote
poolers:
  - console: host=/var/run/postgresql port=6432 user=pgbouncer dbname=pgbouncer
    databases: [app, shop]
    pause_limit: 3s
    when_busy: abort
    route_command: echo "* = host=%h port=%p" > /etc/pgbouncer/primary.ini
peer: {advertise: '10.0.0.11:7432'}
hooks:
  before_promotion: /usr/local/bin/may-lead %n
  before_promotion_limit: 2s
  promotion: /usr/local/bin/take-address %n
  demotion: /usr/local/bin/drop-address %n
  event: /usr/local/bin/tell-the-team %n %e %s "%t" "%d"
  events: promoted, fence
  scope: cluster
  shell: on
  limit: 30s
