# Prometheus alert rules for nodes that the job "raclette" scrapes: see `raclette docs monitoring`.
groups:
  - name: raclette-processes
    rules:
      - alert: RacletteDown
        expr: up{job="raclette"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "See `raclette docs troubleshooting`."
      - alert: RacletteNoTargets
        expr: absent(up{job="raclette"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no target in the job raclette"
          description: "See `raclette docs monitoring`."
      - alert: RacletteMempoolFull
        expr: sum without (state) (raclette_mempool_transactions) > 0.9 * raclette_mempool_transactions_max
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a mempool that is over 90 % full"
          description: "See `raclette docs troubleshooting`."
      - alert: RacletteBackupOld
        expr: time() - max by (job, chain) (max_over_time(raclette_backup_timestamp_seconds[2d])) > 2 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "No node has been backed up for two days"
          description: "See `raclette docs backup-and-upgrade`."
  - name: raclette-health-states
    rules:
      - alert: RacletteDamaged
        expr: raclette_condition{name="damaged"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a corrupt database"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteFailed
        expr: raclette_condition{name="failed"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is stopping after a full disk or a bug"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteTwin
        expr: raclette_condition{name="twin"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} shares its key with another process"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteDiskHung
        expr: raclette_condition{name="disk-hung"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sends no votes, because its disk does not complete a sync"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteReplaced
        expr: raclette_condition{name="replaced"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} still runs, although another database has its seat"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteUpgradeNeeded
        expr: raclette_condition{name="upgrade-needed"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped at rules that it does not know"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteWrongGenesis
        expr: raclette_condition{name="wrong-genesis"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has another genesis than its peers"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteOtherVersion
        expr: raclette_condition{name="other-version"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a version that its peers cannot use"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteIsolated
        expr: raclette_condition{name="isolated"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no peers, or none that brings it blocks"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteResetMissing
        expr: raclette_condition{name="reset-missing"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lacks a reset that its peers have"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteLostRecord
        expr: raclette_condition{name="lost-record"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost its voting record and does not sign; `raclette status` there names the command to run"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteNoStake
        expr: raclette_condition{name="no-stake"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is on a chain on which no voter has a stake"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteNoQuorum
        expr: raclette_condition{name="no-quorum"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports a stalled chain: a quorum is missing, or a due block does not come"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteDiskLow
        expr: raclette_condition{name="disk-low"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on disk space"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteClockOff
        expr: raclette_condition{name="clock-off"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a clock that differs from its peers' or its chain's"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteLostBlocks
        expr: raclette_condition{name="lost-blocks"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lacks blocks that were final on it"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteForked
        expr: raclette_condition{name="forked"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has other final blocks than its peers"
          description: "See `raclette docs troubleshooting#nodes-have-different-final-blocks`."
      - alert: RacletteResultsDiffer
        expr: raclette_condition{name="results-differ"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets other results for a block than its peers"
          description: "See `raclette docs upgrade#when-results-differ`."
      - alert: RacletteForkedPeer
        expr: raclette_condition{name="forked-peer"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a peer with other final blocks"
          description: "See `raclette docs troubleshooting#nodes-have-different-final-blocks`."
      - alert: RacletteTooFarBehind
        expr: raclette_condition{name="too-far-behind"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} needs blocks that its peers have pruned"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteUnproven
        expr: raclette_condition{name="unproven"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot prove its trusted block"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteBehind
        expr: raclette_condition{name="behind"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is behind its peers"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteJoining
        expr: raclette_condition{name="joining"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is still in its first sync"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteNewKey
        expr: raclette_condition{name="new-key"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost its key"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteNotVoting
        expr: raclette_condition{name="not-voting"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not vote"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteClonedValidator
        expr: raclette_condition{name="cloned-validator"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees two processes with one validator's key"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteFaultyValidator
        expr: raclette_condition{name="faulty-validator"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets a flood or wrong data from a validator"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteSilentValidator
        expr: raclette_condition{name="silent-validator"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is linked to a validator that does not sign"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteDelayingValidator
        expr: raclette_condition{name="delaying-validator"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is kept waiting for blocks by a validator"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteSlow
        expr: raclette_condition{name="slow"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a stalling event loop"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteSlowLinks
        expr: raclette_condition{name="slow-links"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has links that are fully used"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteMissingLinks
        expr: raclette_condition{name="missing-links"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks a link to a validator"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteNoTracker
        expr: raclette_condition{name="no-tracker"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach its tracker"
          description: "See `raclette docs health-rules#health-states`."
      - alert: RacletteInDoubt
        expr: raclette_condition{name="in-doubt"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} warns its users that it may be behind"
          description: "See `raclette docs health-rules#health-states`."
