title: "Figure 14: coarse conflicts and all-or-nothing commits"
run: replay
options:
  trace: google-2011-4h
  # Every job arrives at its recorded time, also those that never ran.
  never-ran: offer
  children: open-loop
  warm-up: 0s
  policy: borg-hybrid
  schedulers: 1
  service-decision-time: "job=${t_job},task=5ms"
vary:
  conflicts: [fine, coarse]
  commit: [incremental, all-or-nothing]
  placement:
    best machine:
    best of 10: { sample: 10 }
  t_job: [1s, 10s, 30s, 100s]
baseline: { conflicts: fine, commit: incremental }
seeds: 3
quick: { options: { until: 70m }, vary: { t_job: [10s, 30s] }, seeds: 2 }
figures:
  - name: figure-14
    x: t_job
    x-label: decision time for a service job, s
    panels:
      - { title: best machine, only: &best { placement: best machine }, label: conflict fraction, metric: conflict_fraction.service }
      - { title: best of 10, only: &sampled { placement: best of 10 }, label: conflict fraction, metric: conflict_fraction.service }
      - { title: best machine, only: *best, label: "scheduler busyness, %", metric: scheduler_busyness.service }
      - { title: best of 10, only: *sampled, label: "scheduler busyness, %", metric: scheduler_busyness.service }
    log: x
    caption: >-
      The service scheduler beside one batch scheduler that takes 0.1 s for a job, under our reconstruction of Borg's
      score.
      Assumed: 5 ms for each task, reservations of 27 % (CPU) and 79 % (memory) of the limits, the recorded start, and
      that restarts take no decision time.
tables:
  - { name: table-14, metric: { service conflict fraction: conflict_fraction.service }, columns: commit }
