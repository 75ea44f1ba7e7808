version: 2
run: compact
options: { trace: "part:${size}:google-2011-t0", trials: 1 }
vary:
  size: [100, 200]
  system:
    Borg: { policy: borg-hybrid, accounting: reclaimed }
    Kubernetes: { policy: kube-default, accounting: limits }
  transform: [none, segregate]
exclude: [{ size: 100, transform: segregate }]
baseline: { system: Borg }
seeds: 1
