node: {id: 9, name: w, role: witness}
peer: {listen: '10.0.0.19:7432'}
hooks:
  event: /usr/local/bin/notify %e
  events: node_synced, slot_acknowledged, synchronous_names_changed, timeline_skipped, vote_lent, vote_returned
