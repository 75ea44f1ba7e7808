# Version 2 of the cases of `experiments benchmark`; docs/benchmark.md describes the fields.
# After its release, a change to a case raises the version: only scorecards of one version can be compared.
title: Placement scores without reclamation
about: >-
  All policies get the same requests and a FIFO queue, so Borg's reclamation is off; docs/comparison.md measures it.
  borg-hybrid is our reconstruction of an unpublished score. kube-1.34 is the default profile, with LeastAllocated.
  Services are spread over machines and ten racks, which Kubernetes sees as zones, and GPU nodes are tainted.
  The stress test overcommits production services by a fixed ratio, which Borg does not permit.
  No descheduler, autoscaler or eviction reacts to a shortage.
version: 2
statistics: paired
share: 0.2%
tolerances: [0.2%, 2%]
max-cpu-unserved: 0.1%
max-memory-shortage: 0.1%
seeds: 5
tuning-seeds: 3
policies: [shape-fit-2, borg-hybrid, kube-1.34, kube-1.34-most-allocated, random-fit]
options: { spread-services: true, racks: 10, taint-gpu-nodes: true, whole-gpus: true }

cases:
  # Capacity, from a clone
  google-packing:
    about: The tasks that run on 500 machines of Google's cell of 2011, with their priorities and rules.
    run: compact
    options: { trace: "part:500,seed=${seed}:google-2011-t0" }
    quick: { trace: "part:120,seed=${seed}:google-2011-t0" }
  google:
    about: Three hours of 250 of those machines, with preemption and failures.
    options: { trace: "part:250,seed=${seed}:google-2011-4h", until: 3h, warm-up: 10m }
    quick: { trace: "part:80,seed=${seed}:google-2011-4h", until: 1h }
  vm:
    about: Generated VMs like Azure's, on hosts of 24 cores with 64 GiB and of 48 with 192.
    options: { trace: "generated:vm,seed=${seed}" }
    quick: { until: 6h }
  gpu:
    about: Generated pods like those of openb, in a cell whose nodes all have 8 or 2 GPUs.
    options: { trace: "generated:gpu,seed=${seed}" }
    quick: { until: 1h }
  large:
    about: Generated VMs like Huawei's, a few of which take most of a host of 80 or 128 cores.
    options: { trace: "generated:large,seed=${seed},scale=2" }
  services:
    about: Generated services like Alibaba's DLRM, with limits per machine, on nodes with and without GPUs.
    options:
      trace: "generated:services,seed=${seed},scale=0.5"
      cluster: ["240:cpu=192,ram=1Ti", "60:cpu=128,ram=1Ti,gpu=8"]
    quick: { trace: "generated:services,seed=${seed},scale=0.15" }
  drift:
    about: Generated tasks that first need mostly CPU, then mostly memory, and at last include large ones.
    options: { trace: "generated:drift,seed=${seed}" }
    quick: { trace: "generated:drift,seed=${seed},scale=0.3" }
  anti-affine:
    about: Generated services with at most one replica per machine, of which the widest need most of the cell.
    options: { trace: "generated:anti-affine,seed=${seed}" }
    quick: { until: 12h }
  unit:
    about: Generated tasks that are all alike. This is a control, in which all policies must tie.
    control: true
    options: { trace: "generated:unit,seed=${seed}" }
    quick: { until: 2h }

  # Capacity, on public traces
  azure:
    about: A tenth of the VMs of Azure's last five days, on the hosts of `vm`.
    source: azure-2017
    options:
      trace: "part:100,seed=${seed}:azure-2017:${azure-2017}"
      cluster: ["500:cpu=24,ram=64Gi", "500:cpu=48,ram=192Gi"]
      from: 2160000s
      until: 2591100s
  azure-packing:
    about: Half of the VMs at the peak, on hosts of 40 cores with 128 GiB and of 64 with 256.
    source: azure-2017
    run: compact
    options:
      trace: "part:800,seed=${seed}:azure-2017:${azure-2017}"
      cluster: ["800:cpu=40,ram=128Gi", "800:cpu=64,ram=256Gi"]
      at: peak
  huawei:
    about: Four fifths of the VMs of Huawei's first 15 days, on the hosts of `large`.
    source: huawei-east-1
    options:
      trace: "part:160,seed=${seed}:huawei:${huawei-east-1}"
      cluster: ["100:cpu=80,ram=180Gi", "100:cpu=128,ram=256Gi"]
      until: 15d
  dlrm:
    about: An eighth of the instances of Alibaba's recommendation services, on the nodes of `services`.
    source: alibaba-dlrm-2025
    options:
      trace: "part:400,seed=${seed}:alibaba-dlrm:${alibaba-dlrm-2025}"
      cluster: ["2560:cpu=192,ram=1Ti", "640:cpu=128,ram=1Ti,gpu=8"]
      until: 743h
  dlrm-packing:
    about: A quarter of those at the peak, on nodes of 384 cores, which no instance fills, and of 96 with 4 GPUs.
    source: alibaba-dlrm-2025
    run: compact
    options:
      trace: "part:600,seed=${seed}:alibaba-dlrm:${alibaba-dlrm-2025}"
      cluster: ["1400:cpu=384,ram=2Ti", "1000:cpu=96,ram=768Gi,gpu=4"]
      at: peak
  helios:
    about: Four fifths of the GPU jobs of 20 days in September on Helios' cluster Venus, with gangs, on nodes of 8 and of 4 GPUs.
    source: helios-venus
    options:
      trace: "helios:${helios-venus}"
      cluster: ["120:gpu=8", "40:gpu=4"]
      from: 154d
      for: 20d
      load: 0.8
  openb-packing:
    about: A third of the pods and GPU nodes of Alibaba's trace of 2023.
    source: alibaba-openb-2023
    run: compact
    options: { trace: "part:400,seed=${seed}:openb:${alibaba-openb-2023}" }

  # Safety. The offered load sets the size of the cell. Failures are far more frequent than real ones, so that each sample has some.
  daily-right-sized:
    about: Generated services with daily usage, with requests of 1.15 times the 90th percentile of past CPU usage and the peak of memory.
    question: safety
    setting: right-sized
    options:
      trace: "generated:daily,seed=${seed}"
      until: 5d
      right-size: p90
      redeploy: 48h
      offered-load: 0.7
      machine-mtbf: 30d
      rack-mtbf: 20d
      pass-every: 0s
    quick: {}
  daily-fixed-ratio:
    about: Generated services with daily usage, charged 27 % of their CPU and half of their memory.
    question: safety
    setting: stress test
    options:
      trace: "generated:daily,seed=${seed}"
      until: 5d
      accounting: right-sized
      usage-ratio: cpu=0.27,ram=0.5
      redeploy: 48h
      offered-load: 0.7
      machine-mtbf: 30d
      rack-mtbf: 20d
      pass-every: 0s
    quick: {}
  google-right-sized:
    about: Nine days of Google's long-running jobs, with requests of 1.15 times the 90th percentile of past CPU usage and the peak of memory.
    question: safety
    setting: right-sized
    options:
      trace: "google-2011-services:${google-2011-services},seed=${seed}"
      until: 10d
      right-size: p90
      redeploy: 48h
      offered-load: 0.7
      machine-mtbf: 30d
      rack-mtbf: 20d
      pass-every: 0s
  google-fixed-ratio:
    about: Nine days of Google's long-running jobs, charged 27 % of their CPU and half of their memory.
    question: safety
    setting: stress test
    options:
      trace: "google-2011-services:${google-2011-services},seed=${seed}"
      until: 10d
      accounting: right-sized
      usage-ratio: cpu=0.27,ram=0.5
      redeploy: 48h
      offered-load: 0.7
      machine-mtbf: 30d
      rack-mtbf: 20d
      pass-every: 0s
  bitbrains-right-sized:
    about: 13 days of Bitbrains' VMs, with requests of 1.15 times the 90th percentile of past CPU usage and the peak of memory.
    question: safety
    setting: right-sized
    source: bitbrains-rnd
    options:
      trace: "bitbrains:${bitbrains-rnd},seed=${seed}"
      until: 14d
      right-size: p90
      redeploy: 48h
      # At 0.6 and above, the largest VMs wait under kube-1.34 for longer than the suite tolerates.
      offered-load: 0.5
      machine-mtbf: 30d
      rack-mtbf: 20d
      pass-every: 0s
  bitbrains-fixed-ratio:
    about: 13 days of Bitbrains' VMs, charged one core for four virtual ones.
    question: safety
    setting: stress test
    source: bitbrains-rnd
    options:
      trace: "bitbrains:${bitbrains-rnd},seed=${seed}"
      until: 14d
      accounting: right-sized
      usage-ratio: cpu=0.25,ram=1
      redeploy: 48h
      offered-load: 0.7
      machine-mtbf: 30d
      rack-mtbf: 20d
      pass-every: 0s

  # Safe capacity
  daily-safe:
    about: Generated services with daily usage, whose CPU requests are a factor times their past peak.
    question: safe-capacity
    factors: [0.6, 0.7, 0.75, 0.8, 0.85, 0.9, 0.95, 1, 1.15]
    options:
      trace: "generated:daily,seed=${seed}"
      right-size: peak,cpu=${factor}
      redeploy: 48h
    quick-factors: [0.6, 0.7, 0.8, 0.9, 1, 1.15]
    quick: { trace: "generated:daily,seed=${seed},scale=0.7", until: 2d }
  google-safe:
    about: Google's long-running jobs, whose CPU requests are a factor times the 90th percentile of their past usage.
    question: safe-capacity
    factors: [0.7, 0.8, 0.85, 0.9, 0.95, 0.975, 1, 1.025, 1.05, 1.1]
    options:
      trace: "google-2011-services:${google-2011-services},seed=${seed}"
      right-size: p90,cpu=${factor}
      redeploy: 48h
  bitbrains-safe:
    about: Bitbrains' VMs, whose CPU requests are a factor times their past peak.
    question: safe-capacity
    source: bitbrains-rnd
    factors: [0.5, 0.6, 0.7, 0.75, 0.8, 0.85, 0.9, 0.925, 0.95, 1, 1.1]
    options:
      trace: "bitbrains:${bitbrains-rnd},seed=${seed}"
      right-size: peak,cpu=${factor}
      redeploy: 48h
