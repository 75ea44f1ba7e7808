title: "Figure 8: requested resources"
run: pack
options: { trace: google-2011-t0, policy: borg-hybrid, queue: round-robin }
# Requests do not depend on a seed.
seeds: 1
quick: { options: { trace: "part:1000:google-2011-t0" } }
figures:
  - name: figure-8
    kind: cdf
    log: x
    panels:
      - label: CPU limit (cores)
        metric: { production: cpu_limit.prod, other work: cpu_limit.non-prod }
        reference:
          - { name: "published median, production", value: 1.5 }
          - { name: "published median, other work", value: 0.5 }
      - label: Memory limit (GiB)
        metric: { production: memory_limit.prod, other work: memory_limit.non-prod }
        reference: [{ name: published median, value: 2 }]
      - label: GiB per core
        metric: { production: memory_per_core.prod, other work: memory_per_core.non-prod }
    caption: >-
      The distribution of the running tasks' limits, excluding tasks that are pinned to a machine. The trace has only
      normalised units, so the largest machine is assumed to have 32 cores and 128 GiB. A different size would shift
      the curves sideways.
tables:
  - name: table-8
    caption: Median limits.
    metric:
      production, cores: median_cpu_limit.prod
      others, cores: median_cpu_limit.non-prod
      production, GiB: median_memory_limit.prod
      others, GiB: median_memory_limit.non-prod
