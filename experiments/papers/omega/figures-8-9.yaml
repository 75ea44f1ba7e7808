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
      One batch scheduler until ${until}, with ${decision-time.job} for a job and ${decision-time.task} for a task. Whole jobs of both classes are
      copied, where the paper scales only batch; a full cell then causes further attempts.
      Assumed: placement by ${policy}, reservations of ${usage-ratio.cpu%} (CPU) and ${usage-ratio.ram%} (memory) of the limits, the recorded start, and
      that restarts take no decision time.
  - name: figure-9
    x: load
    x-label: Arrivals, as a multiple of the trace's
    panels:
      - { label: Conflict fraction, metric: conflict_fraction.batch }
      - { label: "Scheduler busyness (%)", metric: scheduler_busyness.batch }
    log: x
    caption: >-
      The same with several batch schedulers, which share the jobs by a hash. The paper shows its cluster B, so only the
      shape can be compared.
tables:
  - { name: table-8, metric: { Batch busyness: scheduler_busyness.batch }, columns: schedulers }
  - { name: table-9, metric: { Batch conflict fraction: conflict_fraction.batch }, columns: schedulers }
