# Alloc sets: an alloc (`envelope`) is placed like a task and reserves room on its machine, which
# tasks of other jobs then use.
# Outcome: both allocs are placed. Of the tasks 6 are placed and 2 are pending: `too-large`, which
# fits no empty alloc, and one of `batch`, because outside the allocs the machines have room for two
# only.
version: 1
machines:
  - name: m
    count: 2
    cpu: 8
    ram: 32GiB
