name: prepare
priority: 50
limit: { cpu: 100m, ram: 64MiB }
run:
  command: [echo, prepared]
---
name: train
priority: 50
limit: { cpu: 100m, ram: 64MiB }
run:
  command: [echo, trained]
  start_after: [prepare]
