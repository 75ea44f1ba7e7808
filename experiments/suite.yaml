# The cases of `experiments benchmark`; docs/reference/benchmark.md describes the fields.
# A change to a case raises the version: only scorecards of one version can be compared.
title: Placement quality
version: 1
share: 0.2%
seeds: 5
policies: [shape-fit, borg-hybrid, best-fit, kube-default]
schedulers:
  largest-first+migration: { queue: largest-first, migrate: 30s }

cases:
  google-packing:
    about: The tasks that run on 500 machines of Google's 2011 trace, with their priorities and placement constraints.
    run: compact
    options: { trace: "part:500,seed=${seed}:google-2011-t0" }
    quick: { trace: "part:200,seed=${seed}:google-2011-t0" }
  google:
    about: Three hours of Google's 2011 trace on 250 machines, with preemption and failures.
    options: { trace: "part:250,seed=${seed}:google-2011-4h", until: 3h, warm-up: 10m }
    quick: { trace: "part:120,seed=${seed}:google-2011-4h", until: 1h }
  vm:
    about: Synthetic VMs like Azure's, on hosts with 24 cores and 64 GiB or 48 cores and 192 GiB.
    options: { trace: "generated:vm,seed=${seed}" }
    quick: { until: 16h }
  gpu:
    about: Synthetic pods modelled on Alibaba's 2023 GPU trace (openb), with shared GPUs, on nodes with 8 or 2 GPUs.
    options: { trace: "generated:gpu,seed=${seed}" }
    quick: { until: 4h }
  large:
    about: Synthetic VMs like Huawei's, a few of which take most of a host with 80 or 128 cores.
    options: { trace: "generated:large,seed=${seed},scale=2" }
    quick: { until: 8h }
  services:
    about: Synthetic services modelled on Alibaba's recommendation services (DLRM), with a cap on replicas per machine, on nodes with and without GPUs.
    options: { trace: "generated:services,seed=${seed}" }
    quick: { trace: "generated:services,seed=${seed},scale=0.4" }

  azure:
    about: A tenth of the VMs in the last five days of the Azure trace, on the host types of the case `vm`.
    options:
      trace: "part:100,seed=${seed}:azure-2017:${azure-2017}"
      cluster: ["500:cpu=24,ram=64Gi", "500:cpu=48,ram=192Gi"]
      from: 2160000s
      until: 2591100s
  azure-packing:
    about: Half of the VMs at the peak of the Azure trace, on hosts with 40 cores and 128 GiB or 64 cores and 256 GiB.
    run: compact
    options:
      trace: "part:800,seed=${seed}:azure-2017:${azure-2017}"
      cluster: ["800:cpu=40,ram=128Gi", "800:cpu=64,ram=256Gi"]
      at: peak
  huawei:
    about: Four fifths of the VMs in the first 15 days of the Huawei trace, on the host types of the case `large`.
    options:
      trace: "part:160,seed=${seed}:huawei:${huawei-east-1}"
      cluster: ["100:cpu=80,ram=180Gi", "100:cpu=128,ram=256Gi"]
      until: 15d
  dlrm:
    about: An eighth of the instances of Alibaba's recommendation services, on the node types of the case `services`.
    options:
      trace: "part:400,seed=${seed}:alibaba-dlrm:${alibaba-dlrm-2025}"
      cluster: ["2400:cpu=192,ram=1Ti", "800:cpu=128,ram=1Ti,gpu=8"]
      until: 743h
  dlrm-packing:
    about: A quarter of the instances at the peak of Alibaba's DLRM trace, on nodes with 192 cores, or with 96 cores and 4 GPUs.
    run: compact
    options:
      trace: "part:600,seed=${seed}:alibaba-dlrm:${alibaba-dlrm-2025}"
      cluster: ["1600:cpu=192,ram=1Ti", "800:cpu=96,ram=768Gi,gpu=4"]
      at: peak
  helios:
    about: Four fifths of the GPU jobs from 20 days in September on the Helios cluster Venus, gang-scheduled on nodes with 8 or 4 GPUs.
    options:
      trace: "helios:${helios-venus}"
      cluster: ["120:gpu=8", "40:gpu=4"]
      from: 154d
      for: 20d
      load: 0.8
  openb-packing:
    about: A third of the pods and GPU nodes of Alibaba's 2023 GPU trace.
    run: compact
    options: { trace: "part:400,seed=${seed}:openb:${alibaba-openb-2023}" }

  unit:
    about: Synthetic tasks of identical size.
    control: true
    options: { trace: "generated:unit,seed=${seed}" }
    quick: { until: 3h }
  small:
    about: Synthetic small tasks, for which only memory is scarce.
    control: true
    options: { trace: "generated:small,seed=${seed}" }
    quick: { until: 3h }
