title: What overcommitment saves, and what it costs
about: >
  The fewest machines for three hours of one part of Google's cell.
  The bundled trace has no usage, so usage is a model of Google's usage sample.
run: replay
options:
  trace: part:250:google-2011-4h
  until: 3h
  warm-up: 30m
  start: empty
  spread-services: true
  racks: 10
  usage: model
vary:
  system:
    Borg by limits: { policy: borg-hybrid, accounting: limits }
    Borg with reclamation: { policy: borg-hybrid, reclaim: medium }
    Kubernetes with Guaranteed pods: { policy: kube-1.34, accounting: limits }
    Kubernetes with Guaranteed pods and MostAllocated: { policy: kube-1.34-most-allocated, accounting: limits }
    # The ratios of usage to limits in Google's sample, times the margin of 1.15.
    Kubernetes with Burstable CPU: { policy: kube-1.34, accounting: right-sized, usage-ratio: "cpu=0.31,ram=1" }
    Kubernetes with Burstable CPU and memory: { policy: kube-1.34, accounting: right-sized, usage-ratio: "cpu=0.31,ram=0.91" }
  fewest-machines: [0.2%, 2%]
seeds: 5
metrics:
  - machines
  - evictions_per_task_week.production
  - evictions_per_task_week.free
  - cpu_unserved
  - memory_shortage_share
labels: { evictions_per_task_week.free: Evictions per task-week in the lowest band }
figures:
  - name: reclamation
    kind: bars
    x: system
    metric: [machines, evictions_per_task_week.free]
    panels: metric
    only: { fewest-machines: 0.2% }
