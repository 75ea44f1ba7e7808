title: What each part of least-loss contributes
about: >
  The policy without one of its parts at a time. Two full cells measure lost work and delay, with evicted tasks that restart.
  The third workload overcommits bursty services, and measures the harm.
run: replay
# The settings of the table in docs/reference/least-loss.md.
options: { start: empty, racks: 10, queue: fifo, pass-every: 1s, average-until: arrivals }
vary:
  workload:
    google: { trace: "part:200:google-2011-4h", until: 4h, warm-up: 10m, accounting: limits, offered-load: 1 }
    training: { trace: "generated:training", until: 6d, accounting: limits, whole-gpus: true }
    bursty:
      trace: "generated:bursty"
      until: 3d
      accounting: right-sized
      usage-ratio: "cpu=0.095,ram=1"
      redeploy: 12h
      offered-load: 0.7
  scheduler:
    least-loss: { policy: least-loss }
    no-waiting: { policy: least-loss-no-waiting }
    no-objective: { policy: least-loss, preemption: borg }
    no-windows: { policy: least-loss-no-windows }
    random-victims: { policy: least-loss, preemption: random }
    with-search: { policy: least-loss+optimizer }
seeds: 10
metrics: [lost_work_core_hours, delay_share, cpu_unserved]
baseline: { scheduler: least-loss }
