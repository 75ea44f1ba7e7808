# Each alert is silent at first and fires later. Series have one sample a minute.
rule_files: [alerts.yaml]
tests:
  - name: "CellHasNoLeader: the leader goes after 5 minutes"
    interval: 1m
    input_series:
      - { series: 'borgmaster_is_leader{instance="a"}', values: 1x5 stale }
      - { series: 'borgmaster_is_leader{instance="b"}', values: 0x20 }
    alert_rule_test:
      - { eval_time: 5m, alertname: CellHasNoLeader }
      - eval_time: 8m
        alertname: CellHasNoLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: The cell has no single leader. Tasks run on, but nothing is placed. See borgcfg replicas.
  - name: "CellReplicaDown: a replica goes after 5 minutes"
    interval: 1m
    input_series:
      - { series: 'up{job="borgmaster",instance="a"}', values: 1x5 0x15 }
    alert_rule_test:
      - { eval_time: 8m, alertname: CellReplicaDown }
      - eval_time: 12m
        alertname: CellReplicaDown
        exp_alerts:
          - exp_labels: { severity: warning, job: borgmaster, instance: a }
            exp_annotations:
              summary: A replica cannot be scraped. If it is down, the cell survives fewer failures.
  - name: "CellLeaderFlapping: two replicas see two changes, and later five more"
    interval: 1m
    input_series:
      - { series: 'borgmaster_leader_changes_total{instance="a"}', values: 0x15 1 2x20 3+1x4 7x10 }
      - { series: 'borgmaster_leader_changes_total{instance="b"}', values: 0x15 1 2x20 3+1x4 7x10 }
    alert_rule_test:
      - { eval_time: 25m, alertname: CellLeaderFlapping }
      - eval_time: 45m
        alertname: CellLeaderFlapping
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The leader keeps changing. Look at the replicas' disks and network.
  - name: "CellSlowDisk: after 20 minutes every second sync is slow"
    interval: 1m
    input_series:
      - { series: 'borgmaster_disk_sync_duration_seconds_bucket{le="0.1"}', values: 0+10x20 205+5x20 }
      - { series: 'borgmaster_disk_sync_duration_seconds_bucket{le="0.25"}', values: 0+10x41 }
      - { series: 'borgmaster_disk_sync_duration_seconds_bucket{le="+Inf"}', values: 0+10x41 }
    alert_rule_test:
      - { eval_time: 20m, alertname: CellSlowDisk }
      - eval_time: 35m
        alertname: CellSlowDisk
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: A replica's disk takes over 0.1 s for a sync at p99, which delays changes and risks elections.
  - name: "CellDiskWriteFailing: the disk is full after 5 minutes"
    interval: 1m
    input_series:
      - { series: 'borgmaster_disk_write_failing', values: 0x5 1x5 }
    alert_rule_test:
      - { eval_time: 5m, alertname: CellDiskWriteFailing }
      - eval_time: 8m
        alertname: CellDiskWriteFailing
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: A replica cannot write its log. Its disk may be full.
  - name: "CellUnauthenticatedRequests: one refusal, and later one each minute"
    interval: 1m
    input_series:
      - { series: 'borgmaster_requests_total{outcome="unauthenticated"}', values: 0 1x20 2+1x30 }
    alert_rule_test:
      - { eval_time: 17m, alertname: CellUnauthenticatedRequests }
      - eval_time: 45m
        alertname: CellUnauthenticatedRequests
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: Callers without a known key keep being refused. The audit log has their addresses.
  - name: "CellProductionPending: batch may wait, production may not"
    interval: 1m
    input_series:
      - { series: 'borgmaster_pending_oldest_seconds{band="batch"}', values: 1000+60x10 }
      - { series: 'borgmaster_pending_oldest_seconds{band="production"}', values: 0+60x10 }
    alert_rule_test:
      - { eval_time: 5m, alertname: CellProductionPending }
      - eval_time: 6m
        alertname: CellProductionPending
        exp_alerts:
          - exp_labels: { severity: warning, band: production }
            exp_annotations:
              summary: A task of this band has been pending for over 5 minutes. The web page says which, and why.
  - name: "CellMachinesDown: 5, then 6 of 100 machines are down"
    interval: 1m
    input_series:
      - { series: 'borgmaster_machines{health="down"}', values: 5x10 6x10 }
      - { series: 'borgmaster_machines{health="up"}', values: 95x10 94x10 }
    alert_rule_test:
      - { eval_time: 10m, alertname: CellMachinesDown }
      - eval_time: 17m
        alertname: CellMachinesDown
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: Over 5 % of the machines are down. See borgcfg machines.
  - name: "CellMachinesClosed: a disk stays full"
    interval: 1m
    input_series:
      - { series: 'borgmaster_closed_machines{reason="disk-full"}', values: 0x5 1x10 }
    alert_rule_test:
      - { eval_time: 9m, alertname: CellMachinesClosed }
      - eval_time: 12m
        alertname: CellMachinesClosed
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: A machine gets no tasks because it does not work. See borgcfg machines.
  - name: "CellMassLoss: at once"
    interval: 1m
    input_series:
      - { series: 'borgmaster_mass_loss', values: 0 0 1 }
    alert_rule_test:
      - { eval_time: 1m, alertname: CellMassLoss }
      - eval_time: 2m
        alertname: CellMassLoss
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: So many machines are down that the network is the likely cause. Their tasks are not moved.
  - name: "CellTasksCrashing: tasks finish all the time, and fail after 20 minutes"
    interval: 1m
    input_series:
      - { series: 'borgmaster_task_exits_total{cause="finished"}', values: 0+600x50 }
      - { series: 'borgmaster_task_exits_total{cause="failed"}', values: 0x20 120+120x30 }
    alert_rule_test:
      - { eval_time: 20m, alertname: CellTasksCrashing }
      - eval_time: 45m
        alertname: CellTasksCrashing
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: More than one task a second fails. The web page lists the failures among its events.
  - name: "CellNearlyFull: memory is short for over an hour"
    interval: 1m
    input_series:
      - { series: 'borgmaster_limit_ram_bytes{band="production"}', values: 96x70 }
      - { series: 'borgmaster_capacity_ram_bytes', values: 100x70 }
    alert_rule_test:
      - { eval_time: 59m, alertname: CellNearlyFull }
      - eval_time: 61m
        alertname: CellNearlyFull
        exp_alerts:
          - exp_labels: { severity: info }
            exp_annotations:
              summary: Production limits take over 95 % of the CPU or the memory.
  - name: "BorgletHearsNoMaster: silence begins after 5 minutes"
    interval: 1m
    input_series:
      - { series: 'borglet_master_silence_seconds', values: 1x5 61+60x5 }
    alert_rule_test:
      - { eval_time: 5m, alertname: BorgletHearsNoMaster }
      - eval_time: 8m
        alertname: BorgletHearsNoMaster
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: A borglet runs but hears no master, so its tasks may be running elsewhere too.
