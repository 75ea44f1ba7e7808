version: 1
alloc_sets:
  - name: envelope
    user: ann
    priority: 200
    count: 2
    limit: { cpu: 4, ram: 8GiB }
jobs:
  - name: server # two fill an envelope
    user: ann
    priority: 200
    count: 4
    limit: { cpu: 2, ram: 2GiB }
    alloc_set: envelope
  - name: too-large # would fit a machine, but not an envelope
    user: ann
    priority: 200
    limit: { cpu: 6, ram: 2GiB }
    alloc_set: envelope
  - name: batch # runs outside the allocs, which leave 16 - 2 · 4 = 8 cores, wherever they are placed
    user: bob
    priority: 100
    count: 3
    limit: { cpu: 4, ram: 4GiB }
