# Alerts for Prometheus, with the conditions of `catenary health` and what clients see. Name the file under `rule_files`.
# Scrape the http ports of all processes in a job with the name `catenary`.
# docs/operating/METRICS.md explains every metric.
groups:
  - name: catenary
    rules:
      - alert: CatenaryProcessDown
        expr: up{job="catenary"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          action: Start it. If a data server is lost for good, start a new one; for a coordinator, see catenary coordinator replace.
      - alert: CatenaryNoLeader
        expr: max(catenary_raft_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The coordinators have no leader, so no member of a chain can be replaced
          action: Start a majority of the coordinators. If they are lost for good, see catenary coordinator recover.
      # The data servers report this, so it also fires if all coordinators are down, or are Apache ZooKeeper.
      - alert: CatenaryNoCoordinators
        expr: max(catenary_hears_coordinators) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No data server hears a majority of the coordinators
          action: catenary coordinator list tells which of them answer.
      - alert: CatenaryDiskFailed
        expr: catenary_storage_ok == 0
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} has failed
          action: Follow "Disk full or failing" in docs/operating/CAPACITY.md.
      - alert: CatenaryDiskHung
        expr: catenary_disk_hung == 1
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} hangs
          action: Follow "Disk full or failing" in docs/operating/CAPACITY.md.
      - alert: CatenaryDiskFull
        expr: catenary_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} has hardly any room
          action: Delete keys, or enlarge the disk. See "Disk full or failing" in docs/operating/CAPACITY.md.
      - alert: CatenaryDiskShort
        expr: catenary_disk_short == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is running out of room
          action: Delete keys or enlarge the disk, before writes are refused.
      - alert: CatenaryOtherCluster
        expr: catenary_other_cluster == 1
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} reaches the coordinators of another cluster'
          action: Correct the addresses of the coordinators. Do not empty its directory.
      # A server that is cut off may report an old configuration, so all servers must agree.
      - alert: CatenaryLoneMember
        expr: min by (chain) (catenary_chain_lone_member) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.chain }} takes no writes, because only one member is left'
          action: Start another node, or follow "Only one member serves" in docs/operating/OUTAGES.md.
      - alert: CatenaryChainWaits
        expr: max(catenary_manager_waiting_chains) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A chain needs something that the manager cannot give it, or a move of slots has stalled
          action: catenary status says what it waits for.
      - alert: CatenaryChainMisplaced
        expr: max(catenary_manager_misplaced_chains) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A chain lacks members in a site, or its members share a zone although servers run in other zones
          action: catenary status names the chain and says what to do.
      - alert: CatenaryMemberDemoted
        expr: max(catenary_manager_probations) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A server was demoted because it is slow, hung or cut off, and may not return yet
          action: catenary status names it, with the numbers that decided it. Repair its disk, its machine or its links.
      - alert: CatenaryTooFewMembers
        expr: max by (chain) (catenary_chain_serving_members) < max by (chain) (catenary_chain_wanted_members)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.chain }} has fewer serving members than it should have'
          action: Start another data server.
      # These codes mean that the store has failed. A redirect or a client's own mistake raises no alert.
      - alert: CatenaryClientErrors
        expr: >-
          sum by (listener) (rate(catenary_client_errors_total{code=~"OVERLOADED|NOT_SERVING|TIMEOUT|CONNECTION_LOST|DISK_FULL|STORAGE_FAILED|DAMAGED|TRYAGAIN|CLUSTERDOWN|UNCERTAIN|OOM|429|5.."}[2m]))
          > 0.01 * sum by (listener) (rate(catenary_client_request_seconds_count[2m]))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: More than 1 % of the requests at the {{ $labels.listener }} port fail
          action: Run catenary health. catenary top names the clients and their load; see docs/operating/MONITORING.md.
      - alert: CatenaryClientLatency
        expr: >-
          sum by (listener) (rate(catenary_client_request_seconds_bucket{le="0.5"}[2m]))
          < 0.99 * sum by (listener) (rate(catenary_client_request_seconds_count[2m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 1 % of the requests at the {{ $labels.listener }} port take over half a second
          action: catenary top shows the slow requests, the busiest clients and the hottest keys; see docs/operating/MONITORING.md.
      - alert: CatenaryCoordinatorErrors
        expr: >-
          sum(rate(catenary_coordinator_errors_total{code=~"SystemError|ConnectionLoss|OperationTimeout|RequestTimeout|SessionExpired|QuotaExceeded|ThrottledOp"}[2m]))
          > 0.01 * sum(rate(catenary_coordinator_request_seconds_count[2m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 1 % of the requests at the ZooKeeper port fail
          action: Run catenary health. catenary top names the connections that get errors.
      - alert: CatenaryCoordinatorLatency
        expr: >-
          sum(rate(catenary_coordinator_request_seconds_bucket{le="0.5"}[2m]))
          < 0.99 * sum(rate(catenary_coordinator_request_seconds_count[2m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 1 % of the requests at the ZooKeeper port take over half a second
          action: Look at the disks of the coordinators. catenary top names their busiest connections.
      - alert: CatenaryNotReady
        expr: catenary_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is not ready'
          action: Its /syncedz says what it waits for.
      - alert: CatenaryNoLease
        expr: catenary_hears_coordinators == 0 and on() max(catenary_hears_coordinators) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} can get no lease, so its strong reads are slow'
          action: Look at its connection to the coordinators.
      - alert: CatenaryReplicaLags
        expr: catenary_link_lag_entries > 10000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.successor }} lacks many entries of {{ $labels.chain }}'
          action: Look at its disk, its network and its load.
      - alert: CatenaryConnectionsWait
        expr: catenary_connections_waiting > 50
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Connections wait at the {{ $labels.listener }} port of {{ $labels.instance }}
          action: Let the clients keep their connections, or give the process more CPU time.
      - alert: CatenaryConnectionsRefused
        expr: increase(catenary_connections_refused_total{reason=~"limit|queue-full"}[2h]) > 0
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.listener }} port of {{ $labels.instance }} has refused connections in the last two hours
          action: Look for a client that leaks connections, raise the limit of open files, or add nodes.
      - alert: CatenaryUnreadableEntry
        expr: catenary_unreadable_entry >= 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} cannot read an entry of {{ $labels.chain }}'
          action: Follow "An entry that cannot be read" in docs/operating/DAMAGED-FILES.md.
      - alert: CatenaryReplicaDamaged
        expr: catenary_replica_damaged == 1
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has damaged data of {{ $labels.chain }}'
          action: catenary health says what was found, and whether it is being rebuilt. See "Damaged data" in docs/operating/DAMAGED-FILES.md.
      - alert: CatenaryReplicaRepaired
        expr: increase(catenary_repairs_total[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} had damaged data, and was repaired'
          action: catenary health says what was found. Check its disk, and replace it if this happens again.
      - alert: CatenaryMembersDiffer
        expr: max by (chain) (catenary_scrub_differences) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The members of {{ $labels.chain }} have different data
          action: catenary health says whether the scrub can decide. See "Damaged data" in docs/operating/DAMAGED-FILES.md.
      - alert: CatenaryFilesAside
        expr: catenary_aside_folders > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} keeps a store or a log aside'
          action: catenary health names the folder, and says whether you have to remove it.
      - alert: CatenaryScrubOverdue
        expr: min by (chain) (catenary_scrub_age_seconds) > 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: No scrub of {{ $labels.chain }} has ended for a week
          action: Run catenary scrub.
      # This allows a daily backup six hours. It also fires if there never was one, or if a wrong clock has dated
      # the last one far ahead. `catenary health` does not know your schedule, and does not check this.
      - alert: CatenaryBackupOverdue
        expr: abs(min(catenary_backup_age_seconds)) > 30 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: There is no whole backup from the last 30 hours
          action: Read the log of the backup's job or service. See "Scheduled backups" in docs/operating/BACKUP.md.
      - alert: CatenaryLoginsRefused
        expr: sum by (listener) (increase(catenary_logins_refused_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.listener }} ports keep refusing logins
          action: A client has an outdated password, or somebody guesses. The logs of the nodes name its address.
      - alert: CatenaryCertificateExpires
        expr: catenary_certificate_seconds < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in less than two weeks
          action: Replace the file, and send SIGHUP to the process.
      - alert: CatenarySeveralVersions
        expr: count(count by (version) (catenary_version)) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: Several versions run
          action: Upgrade the other nodes.
