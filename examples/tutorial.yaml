title: Placement under load
run: replay
options:
  trace: "part:300,seed=${seed}:google-2011-4h"
  preemption: kubernetes
vary:
  policy: [least-loss, borg-hybrid, kube-1.34, kube-1.34-most-allocated]
  offered-load: [0.8, 0.85, 0.9, 0.95]
seeds: 10
labels:
  borg-hybrid: Borg-style
  kube-1.34: Kubernetes
  kube-1.34-most-allocated: MostAllocated
notes: caption
figures:
  - { name: waiting, x: offered-load, metric: cpu_waiting }
tables:
  - name: waits
    only: { offered-load: 0.95 }
    metric: { Initial tasks left waiting: initial_tasks_left, Later waits (task-hours): task_hours_waited }
quick: { options: { trace: "part:60,seed=${seed}:google-2011-4h", until: 90m }, seeds: 2 }
