version: 1
machines:
  - { name: m, count: 3, cpu: 8, ram: 32GiB }
jobs:
  - { name: web, user: ann, priority: 200, count: 3, limit: { cpu: 4, ram: 8GiB } }
