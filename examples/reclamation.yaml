title: What reclamation saves, and what it costs
about: >
  The fewest machines for three hours of a part of Google's cell, if 0.2 % of the demand may wait.
  The bundled trace has no usage, so usage is the model that --reclaim draws from Google's sample.
run: replay
options:
  trace: part:500:google-2011-4h
  until: 3h
  warm-up: 30m
  start: empty
  queue: fifo
  spread-services: true
  racks: 10
  fewest-machines: 0.2%
vary:
  system:
    Borg by limits: { policy: borg-hybrid, accounting: limits }
    Borg with reclamation: { policy: borg-hybrid, reclaim: medium }
    # Kubernetes keeps to the limits. Here the option only supplies the usage.
    Kubernetes: { policy: kube-1.34, reclaim: medium }
    Kubernetes with MostAllocated: { policy: kube-1.34-most-allocated, reclaim: medium }
seeds: 5
metrics: [machines, evictions_per_task_week, cpu_unserved, memory_shortage_share]
