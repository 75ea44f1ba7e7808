title: "Figures 7 and 9a: GPU fragmentation"
about: >-
  Tasks are drawn from the trace, and arrive until they have requested 130 % of the cluster's GPUs. No task leaves.
  A fragment is a free part of a GPU that a typical task of the trace cannot use.
run: inflate
options:
  # `experiments paper fgd` finds these files in the data folder.
  trace: openb:openb_node_list_gpu_node.csv,openb_pod_list_default.csv
vary:
  policy: [fgd, random-fit, dot-product, gpu-clustering, gpu-packing, gpu-best-fit, borg-hybrid, kube-1.36]
seeds: 10
quick: { vary: { policy: [fgd, random-fit, gpu-best-fit] }, seeds: 3 }
figures:
  - name: figure-7a
    metric: gpu_fragments_over_demand
    error: range
    caption: >-
      Fragments as a share of the cluster's GPUs. The lines begin above zero, because every free GPU counts as a
      fragment for tasks that need no GPU.
  - name: figure-7b
    metric: gpu_fragment_rate_over_demand
    error: range
    caption: Fragments as a share of the free GPUs. At 100 %, no typical task can use any free GPU.
  - name: figure-9a
    metric: gpu_allocation_over_demand
    error: range
    x-range: [80, 130]
    y-range: [75, 100]
    caption: >-
      The allocated share of the cluster's GPUs. The paper draws the unallocated share, with medians and the middle half
      of the seeds.
tables:
  - name: table-9
    metric: [gpu_allocation, gpu_fragment_rate]
    error: range
    caption: The state when tasks have requested 100 % of the cluster's GPUs.
