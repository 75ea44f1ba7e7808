# The cases of `experiments benchmark`; docs/reference/benchmark.md describes the fields.
# A change to a case raises the version: only scorecards of one version can be compared.
title: Placement and preemption without reclamation
about: >-
  All policies get identical requests and the same queue. Borg's resource reclamation is turned off (docs/results.md
  measures its effect). borg-hybrid is our reconstruction of Borg's unpublished scoring function. kube-1.34 is
  Kubernetes' default profile, which uses LeastAllocated.
  Services are spread over machines and over ten racks, which Kubernetes sees as zones. GPU nodes are tainted.
  In the right-sized cases, requests are derived from past usage.
  The stress test overcommits production services by a fixed ratio, which Borg does not permit.
  No descheduler, autoscaler or eviction reacts to a shortage.
version: 3
share: 0.2%
tolerances: [0.2%, 2%]
quick-tolerances: [0.2%]
max-cpu-unserved: 0.1%
max-memory-shortage: 0.1%
seeds: 5
tuning-seeds: 3
policies: [least-loss, shape-fit-2, borg-hybrid, kube-1.34, kube-1.34-most-allocated, random-fit]
variants:
  capacity:
    - least-loss+optimizer
    - least-loss --migrate 30s
    - shape-fit-2+optimizer
    - shape-fit-2 --migrate 30s
    - shape-fit-2 --migrate restart
  priorities:
    - least-loss+optimizer
    - least-loss --migrate 30s
    - least-loss --migrate restart
    - shape-fit-2 --preemption kubernetes
    - borg-hybrid --preemption kubernetes
    - shape-fit-2+optimizer
    - shape-fit-2 --migrate 30s
    - shape-fit-2 --migrate restart
quick-variants:
  priorities:
    - shape-fit-2 --preemption kubernetes
    - shape-fit-2 --migrate 30s
options: { spread-services: true, racks: 10, taint-gpu-nodes: true, whole-gpus: true }

cases:
  # Capacity, from a clone
  google-packing:
    about: The tasks that run on 500 machines of Google's 2011 trace, with their priorities and placement constraints.
    run: compact
    options: { trace: "part:500,seed=${seed}:google-2011-t0" }
    quick: { trace: "part:120,seed=${seed}:google-2011-t0" }
  google:
    about: Three hours of Google's 2011 trace on 250 machines, with preemption and failures.
    options: { trace: "part:250,seed=${seed}:google-2011-4h", until: 3h, warm-up: 10m }
    quick: { trace: "part:80,seed=${seed}:google-2011-4h", until: 1h }
  vm:
    about: Synthetic VMs like Azure's, on hosts with 24 cores and 64 GiB or 48 cores and 192 GiB.
    options: { trace: "generated:vm,seed=${seed}" }
    quick: { until: 6h }
  gpu:
    about: Synthetic pods modelled on Alibaba's 2023 GPU trace (openb), in a cell whose nodes all have 8 or 2 GPUs.
    options: { trace: "generated:gpu,seed=${seed}" }
    quick: { until: 1h }
  large:
    about: Synthetic VMs like Huawei's, a few of which take most of a host with 80 or 128 cores.
    options: { trace: "generated:large,seed=${seed},scale=2" }
  services:
    about: Synthetic services modelled on Alibaba's recommendation services (DLRM), with a cap on replicas per machine, on nodes with and without GPUs.
    options:
      trace: "generated:services,seed=${seed},scale=0.5"
      cluster: ["240:cpu=192,ram=1Ti", "60:cpu=128,ram=1Ti,gpu=8"]
    quick: { trace: "generated:services,seed=${seed},scale=0.15" }
  drift:
    about: Synthetic tasks that first need mostly CPU, then mostly memory, and finally include large tasks.
    options: { trace: "generated:drift,seed=${seed}" }
    quick: { trace: "generated:drift,seed=${seed},scale=0.3" }
  anti-affine:
    about: Synthetic services with at most one replica per machine. The largest services need most of the machines.
    options: { trace: "generated:anti-affine,seed=${seed}" }
    quick: { until: 12h }
  unit:
    about: Synthetic tasks of identical size. This is a control, in which all policies must tie.
    control: true
    options: { trace: "generated:unit,seed=${seed}" }
    quick: { until: 2h }

  # Capacity, on public traces
  azure:
    about: A tenth of the VMs in the last five days of the Azure trace, on the host types of the case `vm`.
    source: azure-2017
    options:
      trace: "part:100,seed=${seed}:azure-2017:${azure-2017}"
      cluster: ["500:cpu=24,ram=64Gi", "500:cpu=48,ram=192Gi"]
      from: 2160000s
      until: 2591100s
  azure-packing:
    about: Half of the VMs at the peak of the Azure trace, on hosts with 40 cores and 128 GiB or 64 cores and 256 GiB.
    source: azure-2017
    run: compact
    options:
      trace: "part:800,seed=${seed}:azure-2017:${azure-2017}"
      cluster: ["800:cpu=40,ram=128Gi", "800:cpu=64,ram=256Gi"]
      at: peak
  huawei:
    about: Four fifths of the VMs in the first 15 days of the Huawei trace, on the host types of the case `large`.
    source: huawei-east-1
    options:
      trace: "part:160,seed=${seed}:huawei:${huawei-east-1}"
      cluster: ["100:cpu=80,ram=180Gi", "100:cpu=128,ram=256Gi"]
      until: 15d
  dlrm:
    about: An eighth of the instances of Alibaba's recommendation services, on the node types of the case `services`.
    source: alibaba-dlrm-2025
    options:
      trace: "part:400,seed=${seed}:alibaba-dlrm:${alibaba-dlrm-2025}"
      cluster: ["2560:cpu=192,ram=1Ti", "640:cpu=128,ram=1Ti,gpu=8"]
      until: 743h
  dlrm-packing:
    about: A quarter of the instances at the peak of Alibaba's DLRM trace, on nodes with 384 cores, which no instance fills, or with 96 cores and 4 GPUs.
    source: alibaba-dlrm-2025
    run: compact
    options:
      trace: "part:600,seed=${seed}:alibaba-dlrm:${alibaba-dlrm-2025}"
      cluster: ["1400:cpu=384,ram=2Ti", "1000:cpu=96,ram=768Gi,gpu=4"]
      at: peak
  helios:
    about: Four fifths of the GPU jobs from 20 days in September on the Helios cluster Venus, gang-scheduled on nodes with 8 or 4 GPUs.
    source: helios-venus
    options:
      trace: "helios:${helios-venus}"
      cluster: ["120:gpu=8", "40:gpu=4"]
      from: 154d
      for: 20d
      load: 0.8
  openb-packing:
    about: A third of the pods and GPU nodes of Alibaba's 2023 GPU trace.
    source: alibaba-openb-2023
    run: compact
    options: { trace: "part:400,seed=${seed}:openb:${alibaba-openb-2023}" }

  # Safety. The offered load sets the size of the cell. Failures are far more frequent than real ones, so that each sample has some.
  daily-right-sized:
    about: Synthetic services with a daily usage cycle. Each task requests 1.15 times its service's past usage (90th percentile for CPU, peak for memory).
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
    about: Synthetic services with a daily usage cycle. The scheduler counts only 27 % of each CPU request and half of each memory request.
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
  bursty-fixed-ratio:
    about: Many small synthetic services, most of which use CPU only in five-minute bursts. The scheduler counts only 9.5 % of each CPU request.
    question: safety
    setting: stress test
    options:
      trace: "generated:bursty,seed=${seed}"
      until: 3d
      accounting: right-sized
      usage-ratio: cpu=0.095,ram=1
      redeploy: 12h
      offered-load: 0.7
      machine-mtbf: 30d
      rack-mtbf: 20d
      pass-every: 0s
    quick: { until: 2d }
  google-right-sized:
    about: Nine days of Google's long-running jobs. Each task requests 1.15 times its service's past usage (90th percentile for CPU, peak for memory).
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
    about: Nine days of Google's long-running jobs. The scheduler counts only 27 % of each CPU request and half of each memory request.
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
    about: 13 days of Bitbrains' VMs. Each task requests 1.15 times its service's past usage (90th percentile for CPU, peak for memory).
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
    about: 13 days of Bitbrains' VMs. The scheduler counts four virtual cores as one physical core.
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
    about: Synthetic services with a daily usage cycle. CPU requests are the past peak usage times a tuned factor.
    question: safe-capacity
    factors: [0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.75, 0.8, 0.85, 0.9, 0.95, 1, 1.15]
    options:
      trace: "generated:daily,seed=${seed}"
      right-size: peak,cpu=${factor}
      redeploy: 48h
    quick-factors: [0.3, 0.6, 0.7, 0.8, 0.9, 1, 1.15]
    quick: { trace: "generated:daily,seed=${seed},scale=0.7", until: 2d }
  google-safe:
    about: Google's long-running jobs, whose CPU requests are the 90th percentile of their past usage times a tuned factor.
    question: safe-capacity
    factors: [0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.85, 0.9, 0.95, 0.975, 1, 1.025, 1.05, 1.1]
    options:
      trace: "google-2011-services:${google-2011-services},seed=${seed}"
      right-size: p90,cpu=${factor}
      redeploy: 48h
  bitbrains-safe:
    about: Bitbrains' VMs. CPU requests are the past peak usage times a tuned factor.
    question: safe-capacity
    source: bitbrains-rnd
    factors: [0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.75, 0.8, 0.85, 0.9, 0.925, 0.95, 1, 1.1]
    options:
      trace: "bitbrains:${bitbrains-rnd},seed=${seed}"
      right-size: peak,cpu=${factor}
      redeploy: 48h

  # Priorities. Each cell is about as large as the demand, so tasks wait and are preempted.
  google-priorities:
    about: Four hours of a part of Google's 2011 trace with its real priorities, on as many machines as its requests fill.
    question: priorities
    options: { trace: "part:200,seed=${seed}:google-2011-4h", until: 4h, warm-up: 10m, offered-load: 1 }
    quick: { trace: "part:80,seed=${seed}:google-2011-4h", until: 2h }
  training:
    about: Six days of synthetic GPU jobs in three bands, on 35 nodes with 8 GPUs. Jobs with more than 8 GPUs are gangs.
    question: priorities
    options: { trace: "generated:training,seed=${seed}", until: 6d }
    quick: { until: 3d }
  openb:
    about: The pods of the last 34 days of Alibaba's 2023 GPU trace with their real QoS classes, each arriving four times, on 24 nodes with 8 GPUs.
    question: priorities
    source: alibaba-openb-2023
    options:
      trace: "openb:${alibaba-openb-2023}"
      cluster: ["24:cpu=128,ram=768Gi,gpu=8"]
      from: 9900000s
      for: 34d
      load: 4
  philly:
    about: Four fifths of the GPU jobs from ten days of Microsoft's Philly, on 70 nodes with 8 GPUs. The trace has no priorities, so each job's band is drawn at random.
    question: priorities
    source: philly
    options:
      trace: "philly:${philly}"
      cluster: ["70:gpu=8"]
      from: begin+42d
      for: 10d
      load: 0.8
      draw-priorities: production=30%,batch=30%,free=40%
