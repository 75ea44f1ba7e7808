run: replay
options: { trace: "swf:examples/table/jobs.swf" }
vary:
  queue: [fcfs, easy]
seeds: 40
labels: { fcfs: FCFS, easy: EASY backfilling }
resample: true
figures:
  - { name: slowdown, kind: cdf, metric: job_slowdown, log: x, caption: "Replays of ${trace}." }
tables:
  - { name: gain, metric: wait_s.mean, compare: difference }
