title: What each part of shape-fit-2 contributes
about: >
  The policy without one of its four parts at a time. Four workloads measure the fewest machines.
  The fifth overcommits services in a cell of fixed size, and measures the harm and the empty machines.
run: replay
# The settings of the table in docs/reference/shape-fit.md.
options:
  start: empty
  racks: 10
  queue: fifo
  pass-every: 1s
  after-eviction: continue
  spread-services: false
  average-until: arrivals
vary:
  workload:
    google: { trace: "part:150:google-2011-4h", until: 2h, warm-up: 10m, accounting: limits, fewest-machines: 0.2% }
    vm: { trace: "generated:vm", accounting: limits, fewest-machines: 0.2% }
    drift: { trace: "generated:drift", accounting: limits, fewest-machines: 0.2% }
    anti-affine: { trace: "generated:anti-affine", accounting: limits, fewest-machines: 0.2% }
    daily:
      trace: "generated:daily"
      accounting: right-sized
      usage-ratio: "cpu=0.27,ram=0.5"
      redeploy: 48h
      offered-load: 0.5
  policy:
    - shape-fit-2
    - shape-fit-2-no-room
    - shape-fit-2-no-spread
    - shape-fit-2-no-peaks
    - shape-fit-2-no-empty
seeds: 10
metrics: [machines, cpu_unserved, memory_shortage_share, machine_exposure, empty_machines]
baseline: { policy: shape-fit-2 }
