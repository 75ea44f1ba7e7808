title: "Figures 8 and 9: more arrivals, and more batch schedulers"
run: replay
options:
  trace: google-2011-4h
  # Every job arrives at its recorded time, also those that never ran.
  never-ran: offer
  children: open-loop
  warm-up: 0s
  usage-ratio: cpu=0.27,ram=0.79
  until: 70m
  policy: random-fit
  start: recorded
  after-eviction: continue
  pass-every: 1s
  spread-services: false
  average-until: end
  decision-time: job=0.1s,task=5ms
vary:
  schedulers: [1, 4, 32]
  load: [1, 2, 4, 8, 12, 16]
seeds: 3
quick: { options: { until: 30m }, vary: { load: [1, 4, 16] }, seeds: 2 }
figures:
  - name: figure-8
    x: load
    x-label: Arrivals, as a multiple of the trace's
    only: { schedulers: 1 }
    panels:
      - { label: "Mean job wait (s)", metric: { batch: scheduler_wait_s.batch, service: scheduler_wait_s.service } }
      - { label: "Scheduler busyness (%)", metric: { batch: scheduler_busyness.batch, service: scheduler_busyness.service } }
    log: [x, y]
    reference: [{ name: published saturation, at: 9.5 }]
    caption: >-
      Job wait and busyness with one batch scheduler as the arrival rate grows. The replay ends at ${until}.
      Scheduling takes ${decision-time.job} per job, plus ${decision-time.task} per task. The rate is raised by copying both batch
      and service jobs, whereas the paper scales only batch jobs. Once the cell is full, jobs need additional attempts.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      The replay starts from the recorded placement, and restarts take no decision time.
  - name: figure-9
    x: load
    x-label: Arrivals, as a multiple of the trace's
    panels:
      - { label: Conflict fraction, metric: conflict_fraction.batch }
      - { label: "Scheduler busyness (%)", metric: scheduler_busyness.batch }
    log: x
    caption: >-
      Conflicts and busyness with several batch schedulers as the arrival rate grows, with the settings of figure 8.
      Jobs are assigned to schedulers by a hash. The paper shows a different cluster (B), so only the shapes of the
      curves are comparable.
tables:
  - { name: table-8, metric: { Batch busyness: scheduler_busyness.batch }, columns: schedulers }
  - { name: table-9, metric: { Batch conflict fraction: conflict_fraction.batch }, columns: schedulers }
