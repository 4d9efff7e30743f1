# Alert rules for Prometheus: docs/monitoring.md, "Metrics".
groups:
  - name: hp-p2p
    rules:
      - alert: HpNodeDown
        expr: up{job="hp-p2p"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Read `hp-p2p logs`, and start the node."

      - alert: HpNoLedgers
        expr: max without (state) (hp_p2p_sync_state{state=~"stalled|waiting-for-quorum"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} closes no ledgers"
          description: "`hp-p2p status` names the validators that do not vote, and the remedies."

      - alert: HpDiverged
        expr: hp_p2p_sync_state{state="diverged"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} lacks the agreed state"
          description: "`hp-p2p doctor` says why the state cannot be copied."

      - alert: HpEquivocation
        expr: hp_p2p_validators_equivocating > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} saw a validator sign two proposals for one ledger"
          description: "`hp-p2p status` names the key. It runs twice or has leaked."

      - alert: HpBehind
        expr: hp_p2p_sync_state{state="catching-up"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not catch up"
          description: "Compare its processor, disk and link with those of the other nodes."

      - alert: HpQuorumAtRisk
        expr: hp_p2p_validators_present == hp_p2p_validators_needed < hp_p2p_validators
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot lose another validator"
          description: "Start the validators that `hp-p2p status` misses."

      - alert: HpValidatorAbsent
        expr: hp_p2p_validator_connected == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to validator {{ $labels.validator }}"
          description: "`hp-p2p peers` shows the last error."

      - alert: HpValidatorSilent
        expr: hp_p2p_validator_not_voting == 1 and hp_p2p_validator_connected == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} gets no votes of the connected validator {{ $labels.validator }}"
          description: "`hp-p2p status` says why."

      - alert: HpValidatorLate
        expr: |
          sum without (proposal) (rate(hp_p2p_validator_ledgers_total{proposal="late"}[5m]))
          / sum without (proposal) (rate(hp_p2p_validator_ledgers_total[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} closes most ledgers without the proposal of {{ $labels.validator }}"
          description: "Run `hp-p2p doctor` on that validator."

      - alert: HpContractFails
        expr: |
          sum without (result) (rate(hp_p2p_executions_total{result="failed"}[5m]))
          / sum without (result) (rate(hp_p2p_executions_total[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sees more than a tenth of the executions fail"
          description: "Read `hp-p2p logs`."

      - alert: HpResultsDiffer
        expr: |
          increase(hp_p2p_execution_differences_total[15m]) > 0
          or ignoring (result) increase(hp_p2p_ledger_results_total{result="void"}[15m]) > 0
          or ignoring (result) increase(hp_p2p_ledger_results_total{result="state-only"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} got a result that the network did not agree on"
          description: "The contract is not deterministic, or the nodes run different programs. `hp-p2p logs` names the ledger."

      - alert: HpExecutionsSlow
        expr: |
          rate(hp_p2p_execution_duration_seconds_sum[5m]) / rate(hp_p2p_execution_duration_seconds_count[5m])
          > hp_p2p_execution_timeout_seconds / 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} needs more than half of the time limit for an average execution"
          description: "Speed up the contract, or raise exectimeout."

      - alert: HpInputsRefused
        expr: rate(hp_p2p_user_inputs_total{result="refused"}[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing inputs"
          description: "Users send invalid inputs, or more than the limits allow."

      - alert: HpClockOff
        expr: abs(hp_p2p_clock_offset_seconds) > 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a clock that differs from the other validators' clocks"
          description: "Run NTP on every node."

      - alert: HpDiskLow
        expr: hp_p2p_disk_free_bytes < 2^30 or hp_p2p_disk_free_bytes / hp_p2p_disk_size_bytes < 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space"
          description: "Make room, or keep fewer ledgers with `history` in hp.cfg."
