version: 1
jobs:
  - name: daemon
    user: eve
    priority: 360
    count: 3
    limit: { cpu: 1, ram: 1GiB }
    different_machines: true
    tied_to_machines: true
    tasks:
      - { index: 0, machine: m-0 }
      - { index: 1, machine: m-1 }
      - { index: 2, machine: m-2 }
  - name: web # one task on each machine, alongside the daemon
    user: ann
    priority: 200
    count: 3
    limit: { cpu: 7, ram: 16GiB }
    different_machines: true
