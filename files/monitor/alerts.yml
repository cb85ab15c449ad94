# Alert rules for `redis-ha monitor`. With a scrape every 15 s an alert fires within 60 s.
# For a set without an inventory, use --sentinels instead of --inventory in these commands.
# `monitor.notify` takes the kinds, delays and severities from the shipped copy of this file.
groups:
  - name: redis-ha
    interval: 5s
    rules:
      # A rolling restart causes problems that end by themselves. RedisHaRestarting finds endless ones.
      # Maintenance silences alerts for four hours, in case an operator forgets to end it.
      - record: redis_ha:planned
        expr: >-
          count by (instance, set) (
            redis_ha_uptime_seconds < 15 or redis_ha_problem{kind="loading"} or redis_ha_command_running == 1
            or (redis_ha_warning{kind="maintenance"} unless redis_ha_warning{kind="maintenance"} offset 4h)
          )

      - alert: RedisHaNoWrites
        expr: redis_ha_accepts_writes == 0 unless on (instance, set) redis_ha_planned_outage == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.set }} takes no writes"
          description: There is no master, or it refuses writes. `redis-ha status --inventory {{ $labels.set }}` has the cause and the fix.

      # `monitor.notify` reports this as RedisHaNoWrites.
      - alert: RedisHaWritesFlapping # Prometheus only
        expr: >-
          resets(redis_ha_accepts_writes[10m]) >= 3 and avg_over_time(redis_ha_accepts_writes[10m]) < 0.95
          unless on (instance, set) max_over_time(redis_ha_planned_outage[10m]) == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.set }} rejects writes intermittently"
          description: The master may be full at times, or keep losing its replicas. `redis-ha status --watch --inventory {{ $labels.set }}` shows the cause when it returns.

      - alert: RedisHaProxyDown
        expr: redis_ha_problem{kind="proxy_down"} unless on (instance, set) redis_ha:planned
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.set }}: the proxy on {{ $labels.node }} is down, frozen or cut off from the master"
          description: Its applications cannot reach Redis. `redis-ha status --inventory {{ $labels.set }}` has the cause, and `redis-ha up --inventory {{ $labels.set }}` starts a stopped proxy.

      - alert: RedisHaNoFailover
        expr: redis_ha_failover_ready == 0 unless on (instance, set) redis_ha:planned
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.set }} would not survive the loss of its master"
          description: No replica would be promoted and take writes. `redis-ha status --inventory {{ $labels.set }}` has the cause and the fix.

      - alert: RedisHaDataReplaced
        expr: redis_ha_problem{kind="replaced_data"}
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.set }}: a copy has replaced data of {{ $labels.node }} that may have confirmed writes"
          description: "`redis-ha status --inventory {{ $labels.set }}` names the files that the guard has kept. Check them, then `redis-ha heal --acknowledge --inventory {{ $labels.set }}`."

      - alert: RedisHaOlderData
        expr: redis_ha_problem{kind="older_data"}
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.set }} has resumed with older data than it had"
          description: "Look for newer files on the nodes, as `redis-ha status --inventory {{ $labels.set }}` describes. Then `redis-ha heal --acknowledge --inventory {{ $labels.set }}`."

      - alert: RedisHaFilesDamaged
        expr: redis_ha_problem{kind="damaged_files"}
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.set }}: a restart of Redis on {{ $labels.node }} would lose data"
          description: Its append-only files are missing or incomplete. Do not stop it by hand. `redis-ha up --inventory {{ $labels.set }}` rewrites them from memory.

      - alert: RedisHaPreciousKeysLost
        # Redis counts flushes of all databases together. So the keys must drop in the same scrape.
        expr: >-
          redis_ha_precious_keys < max_over_time(redis_ha_precious_keys[5m]) / 2
          and (
            max_over_time(redis_ha_precious_keys[5m]) >= 1000
            or count_over_time((
              -idelta(redis_ha_precious_keys[3m]) > redis_ha_precious_keys
              and on (instance, set) idelta(redis_ha_flushes_total[3m]) > 0
            )[5m:1s])
          )
          unless on (instance, set) max_over_time(redis_ha_planned_outage[5m]) == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.set }}: database {{ $labels.db }} has lost more than half of its keys"
          description: It was flushed, or many keys were deleted. `redis-ha history --inventory {{ $labels.set }}` lists that, and `redis-ha restore --without ID --inventory {{ $labels.set }}` undoes it and keeps the later writes. Rebuilt servers have no history, and need `redis-ha restore BACKUP --inventory {{ $labels.set }}`.

      - alert: RedisHaMonitorBlind
        expr: >-
          (redis_ha_up == 0 unless on (instance, set) redis_ha_planned_outage == 1)
          or time() - redis_ha_read_timestamp_seconds > 300
          or (up == 0 and on (job, instance) last_over_time(redis_ha_up[1d]))
          or on () absent(redis_ha_up)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The monitor {{ $labels.instance }} has no present state of its set"
          description: It does not run, cannot connect, or is refused. `redis-ha monitor --once{{ with $labels.set }} --inventory {{ . }}{{ end }}` says which.

      # The causes of RedisHaMonitorBlind, which is the critical alert for both.
      - alert: RedisHaCannotConnect # Prometheus only
        expr: redis_ha_blind{kind="unreachable"} unless on (instance, set) redis_ha_planned_outage == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "The monitor {{ $labels.instance }} cannot connect to {{ $labels.set }}"
          description: Its machine is not in `access.allow_from`, the network is cut, or all servers are off. `redis-ha status --inventory {{ $labels.set }}` also looks at the nodes.

      - alert: RedisHaLoginRefused # Prometheus only
        expr: redis_ha_blind{kind=~"password|untrusted"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "The monitor {{ $labels.instance }} has a wrong password or CA for {{ $labels.set }}"
          description: The set may be in order. `redis-ha monitor.services --inventory {{ $labels.set }}` writes the present credentials.

      - alert: RedisHaFailover
        expr: increase(redis_ha_master_changes_total{kind="failover"}[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }} has a new master after a failover"
          description: The old master had failed. `redis-ha events --inventory {{ $labels.set }}` shows when, and `redis-ha logs.redis --inventory {{ $labels.set }}` why.

      - alert: RedisHaGuardDown
        expr: redis_ha_guard_up == 0 unless on (instance, set) redis_ha:planned
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: no guard watches {{ $labels.node }}"
          description: Its Redis cannot return to the set after a restart. `redis-ha logs.guard --inventory {{ $labels.set }}` has the reason, and `redis-ha up --inventory {{ $labels.set }}` starts the guard.

      - alert: RedisHaProblem
        expr: >-
          redis_ha_problem{kind!~"unguarded|replaced_data|older_data|damaged_files|proxy_down"}
          unless on (instance, set) redis_ha:planned
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }} is not healthy: {{ $labels.kind }} {{ $labels.node }}"
          description: A server is down or does not do its part. `redis-ha status --inventory {{ $labels.set }}` has the cause and the fix.

      - alert: RedisHaRestarting
        # The name of a Sentinel has a port. Commands restart it more often, for each new certificate.
        expr: >-
          (
            resets(redis_ha_uptime_seconds{server!~".*:.*"}[15m]) >= 4
            or resets(redis_ha_uptime_seconds[15m]) >= 8
          ) unless on (instance, set) max_over_time(redis_ha_command_running[15m]) == 1
          or max_over_time(redis_ha_uptime_seconds[5m]) < 15
          and last_over_time(redis_ha_uptime_seconds[5m] offset 5m)
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: {{ $labels.server }} starts again and again"
          description: Unless an operator restarts it, it crashes, or the kernel kills it. `redis-ha logs.redis --inventory {{ $labels.set }}` or `redis-ha logs.sentinel --inventory {{ $labels.set }}` has the reason.

      - alert: RedisHaServerError
        expr: redis_ha_warning{kind="server_error"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: {{ $labels.node }} reports a failure"
          description: A snapshot, a rewrite or a replicated command has failed. `redis-ha status --inventory {{ $labels.set }}` says which.

      - alert: RedisHaNodesDiffer
        expr: redis_ha_warning{kind=~".*_differs?"} unless on (instance, set) redis_ha:planned
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: a failover would change things for clients: {{ $labels.kind }} {{ $labels.node }}"
          description: A replica has another version, clock, user or setting than the master. `redis-ha status --inventory {{ $labels.set }}` has the difference and the fix.

      - alert: RedisHaDiskLow
        expr: redis_ha_warning{kind="low_disk"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: the disk of {{ $labels.node }} is running out of space"
          description: Redis needs space for rewrites and full syncs, and rejects writes when the disk is full. `redis-ha status --inventory {{ $labels.set }}` has the figures, and `redis-ha events --inventory {{ $labels.set }}` names replaced data that the node keeps.

      - alert: RedisHaMemoryLow
        expr: redis_ha_warning{kind="low_memory"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: keys that cannot be evicted are close to maxmemory"
          description: At the limit Redis evicts all other keys, and then rejects writes. `redis-ha memory --inventory {{ $labels.set }}` shows what fills the memory.

      - alert: RedisHaEvictsPrecious
        # The warning pauses whenever all of these keys have been evicted.
        expr: max_over_time(redis_ha_warning{kind="evicts_precious"}[15m])
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }} is nearly full, and evicts the keys of a precious database first"
          description: They expire sooner than those of a larger database. `redis-ha memory --inventory {{ $labels.set }}` shows the lifetimes.

      - alert: RedisHaMaintenanceOverdue
        expr: redis_ha_warning{kind="maintenance_overdue"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: a maintenance has lasted over four hours"
          description: No failover promotes a node in maintenance. `redis-ha status --inventory {{ $labels.set }}` has the command that ends it.

      - alert: RedisHaManyClients
        expr: redis_ha_warning{kind="many_clients"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: a server on {{ $labels.node }} has reached 80 % of maxclients"
          description: At the limit it rejects new connections. `redis-ha status --inventory {{ $labels.set }}` names the server, and CLIENT LIST there shows who holds them.

      - alert: RedisHaUndoUnfinished
        expr: redis_ha_warning{kind="undo_files"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: {{ $labels.node }} holds the files of an unfinished undo"
          description: They grow with each write. `redis-ha status --inventory {{ $labels.set }}` says how to finish the undo, or to release them.

      - alert: RedisHaCertificateEnds
        expr: redis_ha_warning{kind="certificate_ends"}
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }}: the certificate of {{ $labels.node }} ends within 30 days"
          description: After its end clients and replicas cannot connect. `redis-ha certificates.renew --inventory {{ $labels.set }}` replaces it under load; add `--ca` for the CA.

      - alert: RedisHaBackupLate
        expr: redis_ha_warning{kind="backup_late"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.set }} has no recent good backup"
          description: The timer does not run, or the backups fail. `redis-ha backup --inventory {{ $labels.set }}` takes one now.

      - alert: RedisHaBackupFailed
        expr: redis_ha_warning{kind=~"backup_failed|backup_not_loaded"}
        labels:
          severity: warning
        annotations:
          summary: "The last backup of {{ $labels.set }} has failed, or is not checked"
          description: It was not taken, or no server has loaded it. `redis-ha monitor --once --inventory {{ $labels.set }}` prints the error, and `redis-ha backup --inventory {{ $labels.set }}` tries again.

      - alert: RedisHaBackupNotCopied
        expr: redis_ha_warning{kind="backup_not_copied"}
        labels:
          severity: warning
        annotations:
          summary: "The last backup of {{ $labels.set }} is on one machine only"
          description: The command of `backup.after` has failed. `redis-ha monitor --once --inventory {{ $labels.set }}` prints its error, and `redis-ha backup --inventory {{ $labels.set }}` tries again.
