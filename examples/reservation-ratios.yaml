title: Machines by the ratio of reservation to limit
about: Compactions of the bundled Google snapshot. docs/reference/packing.md gives the source of each ratio.
run: compact
options:
  trace: google-2011-t0
  policy: borg-hybrid
  queue: round-robin
  trials: 1
  pending-allowance: 0.002
  keep-constraints: false
vary:
  reservation:
    no reclamation: { accounting: limits }
    usage of 677 tasks: { accounting: reclaimed, usage-ratio: "cpu=0.27,ram=0.79" }
    usage of 10000 tasks: { accounting: reclaimed, usage-ratio: "cpu=0.283,ram=0.686" }
    mean in the Borg paper: { accounting: reclaimed, usage-ratio: "cpu=0.75,ram=0.73" }
    median in the Borg paper: { accounting: reclaimed, usage-ratio: "cpu=0.85,ram=0.88" }
seeds: 5
metrics: [machines]
quick: { options: { trace: "part:200:google-2011-t0" } }
