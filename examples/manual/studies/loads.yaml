run: replay
options: { trace: "part:100,seed=${seed}:google-2011-4h" }
vary:
  policy: [least-loss, kube-1.34, random-fit]
  offered-load: [0.9, 0.95]
seeds: 5
metrics: [cpu_waiting]
