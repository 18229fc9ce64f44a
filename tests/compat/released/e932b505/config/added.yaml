node: {id: 9, name: w, role: witness, accept_warnings: [clone]}
peer: {listen: '10.0.0.19:7432'}
hooks:
  event: /usr/local/bin/notify %e
  events: confirmed_wal_lost, commits_resumed
