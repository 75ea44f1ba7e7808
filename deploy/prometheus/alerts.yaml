# Alerts for one cell. `promtool test rules alerts.test.yaml` tests them.
groups:
  - name: borgmaster
    rules:
      - alert: CellHasNoLeader
        expr: (sum(borgmaster_is_leader) or vector(0)) != 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cell has no single leader. Tasks run on, but nothing is placed. See borgcfg replicas.
      - alert: CellReplicaDown
        expr: up{job="borgmaster"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A replica cannot be scraped. If it is down, the cell survives fewer failures.
      - alert: CellLeaderFlapping
        # Every replica sees each change, so a sum would count it several times.
        expr: max(increase(borgmaster_leader_changes_total[15m])) >= 4
        labels: { severity: warning }
        annotations:
          summary: The leader keeps changing. Look at the replicas' disks and network.
      - alert: CellSlowDisk
        expr: histogram_quantile(0.99, rate(borgmaster_disk_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A replica's disk takes over 0.1 s for a sync at p99, which delays changes and risks elections.
      - alert: CellDiskWriteFailing
        expr: borgmaster_disk_write_failing == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A replica cannot write its log. Its disk may be full.
      - alert: CellUnauthenticatedRequests
        expr: sum(rate(borgmaster_requests_total{outcome="unauthenticated"}[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Callers without a known key keep being refused. The audit log has their addresses.
  - name: cell
    # Gauges move to another instance at a failover; without that label an alert stays the same one.
    rules:
      - alert: CellProductionPending
        expr: max by (band) (borgmaster_pending_oldest_seconds{band=~"production|monitoring"}) > 300
        labels: { severity: warning }
        annotations:
          summary: A task of this band has been pending for over 5 minutes. The web page says which, and why.
      - alert: CellMachinesDown
        expr: sum(borgmaster_machines{health="down"}) / sum(borgmaster_machines) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Over 5 % of the machines are down. See borgcfg machines.
      - alert: CellMachinesClosed
        expr: sum(borgmaster_closed_machines) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A machine gets no tasks because it does not work. See borgcfg machines.
      - alert: CellMassLoss
        expr: max(borgmaster_mass_loss) == 1
        labels: { severity: critical }
        annotations:
          summary: So many machines are down that the network is the likely cause. Their tasks are not moved.
      - alert: CellTasksCrashing
        expr: sum(rate(borgmaster_task_exits_total{cause!="finished"}[5m])) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: More than one task a second fails. The web page lists the failures among its events.
      - alert: CellNearlyFull
        expr: >-
          sum(borgmaster_limit_cpu_cores{band=~"production|monitoring"}) / sum(borgmaster_capacity_cpu_cores) > 0.95
          or sum(borgmaster_limit_ram_bytes{band=~"production|monitoring"}) / sum(borgmaster_capacity_ram_bytes) > 0.95
        for: 1h
        labels: { severity: info }
        annotations:
          summary: Production limits take over 95 % of the CPU or the memory.
      - alert: BorgletHearsNoMaster
        expr: borglet_master_silence_seconds > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A borglet runs but hears no master, so its tasks may be running elsewhere too.
