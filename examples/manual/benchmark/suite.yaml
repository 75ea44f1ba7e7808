title: VMs on my hosts
version: 1
share: 1%
seeds: 5
policies: [shape-fit-2, kube-1.34]
cases:
  vms:
    run: compact
    options:
      trace: "generated:vm,seed=${seed}"
      cluster: ["100:cpu=32,ram=128Gi"]
      at: peak
