title: Placement under load
run: replay
options:
  trace: part:300:google-2011-4h
vary:
  policy: [least-loss, borg-hybrid, kube-1.34, random-fit]
  offered-load: [0.85, 0.9, 0.95, 1]
seeds: 10
labels:
  borg-hybrid: Borg-style
  kube-1.34: Kubernetes
  random-fit: Random
notes: caption
figures:
  - { name: waiting, x: offered-load, metric: cpu_waiting }
tables:
  - name: waits
    only: { offered-load: 0.95 }
    metric: { Initial tasks left waiting: initial_tasks_left, Later waits (task-hours): task_hours_waited }
quick: { options: { trace: "part:60:google-2011-4h", until: 90m }, seeds: 2 }
