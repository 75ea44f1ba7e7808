name: report
priority: 50
limit: { ram: 128MiB }
run:
  command: [date]
  schedule: { cron: 30 3 * * 1-5, zone: Europe/Berlin }
