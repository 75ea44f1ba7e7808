version: 1
machines:
  - { name: m, count: 2, cpu: 8, ram: 32GiB }
jobs:
  - { name: web, user: ann, priority: 200, count: 2, limit: { cpu: 6, ram: 8GiB } }
  - { name: crunch, user: ben, priority: 100, limit: { cpu: 4, ram: 8GiB } }
