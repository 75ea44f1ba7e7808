version: 1
machines:
  - { name: m, count: 8, cpu: 10, ram: 40GiB }
jobs:
  - { name: large, user: ann, priority: 200, count: 6, limit: { cpu: 4, ram: 16GiB } }
  - { name: small, user: ann, priority: 200, count: 12, limit: { cpu: 3, ram: 12GiB } }
