# Run this study in the folder that contains `bitbrains-small` from OpenDC's test resources: a month of 50 virtual machines with 194 cores.
#   experiments run overcommit.yaml --out out/overcommit
title: What overcommitment costs in run time
run: replay
options:
  trace: opendc:bitbrains-small
  columns: ram=mem_capacity:KiB
  cluster: "${machines}:cpu=32,ram=1Ti"
  accounting: right-sized
  usage-ratio: cpu=0.25,ram=1 # up to four virtual cores on a real one
  cpu-contention: true
  average-until: end # the virtual machines keep running long after the last one arrives
vary:
  machines: [2, 3, 4, 6]
  policy: [best-fit, borg-hybrid, kube-1.34, random-fit]
baseline: { policy: kube-1.34 }
seeds: 10
metrics: [placement_slowdown, empty_machines, cpu_waiting]
labels: { machines: Machines of 32 cores }
figures:
  - { name: slowdown, x: machines, metric: placement_slowdown, caption: Run time over that with all the CPU that a task demands. }
  - { name: empty, x: machines, metric: empty_machines, caption: What packing gains for it. }
