run: replay
options:
  trace: sacct:examples/manual/own-data/synthetic-sinfo.txt,examples/manual/own-data/synthetic-sacct.txt
vary:
  scheduler:
    recorded: { recorded: true }
    slurm: { queue: slurm }
    fcfs: { queue: fcfs }
seeds: 1
tables:
  - { name: waits, metric: [wait_s.mean, wait_s.max] }
