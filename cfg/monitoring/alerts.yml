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
          description: "Prometheus cannot reach the node's adminport. If the node has stopped, `hp-p2p logs` says why; then start it again."

      - alert: HpNoLedgers
        expr: max without (state) (hp_p2p_sync_state{state=~"stalled|waiting-for-quorum"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} closes no ledgers"
          description: "`hp-p2p status` names the validators that do not vote, and says what to do about each."

      - alert: HpDiverged
        expr: hp_p2p_sync_state{state="diverged"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a contract state that differs from the network's"
          description: "The node has not managed to copy the agreed state from its peers. `hp-p2p doctor` says why."

      - alert: HpForked
        expr: hp_p2p_sync_state{state="forked"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is on another chain than its validators, and serves no users"
          description: "It may have the only copy of some writes. `hp-p2p doctor` says what to do."

      - alert: HpEquivocation
        expr: hp_p2p_validators_equivocating > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} saw a validator sign conflicting proposals or votes"
          description: "Two nodes run with that validator's key, or the key was stolen. `hp-p2p status` names the validator. After a restore among two or three validators, the alert ends with the next ledger. Otherwise it lasts until you move the files out of hist/evidence."

      - alert: HpBehind
        expr: hp_p2p_sync_state{state="catching-up"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been behind the network for 15 minutes"
          description: "The node may be too slow. Check whether its CPU, disk or network connection is slower than on the other nodes."

      - alert: HpQuorumAtRisk
        # The second line serves nodes that lack the first metric.
        expr: |
          (hp_p2p_indispensable_nodes{as="voter"} > 0 and ignoring (as) hp_p2p_validators_needed < hp_p2p_validators)
          or (hp_p2p_validators_present == hp_p2p_validators_needed < hp_p2p_validators unless ignoring (as) hp_p2p_indispensable_nodes)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sees just enough validators vote to close ledgers"
          description: "If one more validator fails, the network halts. Start or reconnect the validators that `hp-p2p status` lists as not voting."

      - alert: HpOnlyRelay
        expr: hp_p2p_indispensable_nodes{as="relay"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sees that the network depends on one relay"
          description: "If that node fails, the network halts. `hp-p2p status` names it. Run a second node that the others can dial."

      - alert: HpValidatorAbsent
        expr: hp_p2p_validator_connected == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not connected to validator {{ $labels.validator }}"
          description: "Check that the validator runs. `hp-p2p peers` shows why the last connection failed."

      - alert: HpValidatorSilent
        expr: hp_p2p_validator_not_voting == 1 and hp_p2p_validator_connected == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is connected to validator {{ $labels.validator }}, but gets no votes from it"
          description: "`hp-p2p status` says why the validator does not vote."

      - alert: HpValidatorLate
        expr: |
          sum without (proposal) (rate(hp_p2p_validator_ledgers_total{proposal="late"}[5m]))
          / sum without (proposal) (rate(hp_p2p_validator_ledgers_total[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} closes most ledgers without the proposal of {{ $labels.validator }}"
          description: "That validator's proposals arrive too late. Run `hp-p2p doctor` on its machine."

      - alert: HpContractFails
        expr: max without (code, severity) (hp_p2p_conditions{code=~"contract-fails|interpreter-missing|requests-fail", severity!="note"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sees the contract fail in every execution, or for most users"
          description: "`hp-p2p status` shows the last error."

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
          summary: "{{ $labels.instance }} needs more than half of exectimeout for an average execution"
          description: "An execution that exceeds exectimeout fails. Speed up the contract, or raise the setting with `hp-p2p config set`."

      - alert: HpInputsRefused
        expr: rate(hp_p2p_user_inputs_total{result="refused"}[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses more than one input per second"
          description: "Users send invalid inputs, or more inputs than the limits allow."

      - alert: HpWebhookLags
        expr: >-
          (hp_p2p_webhook_lag_seconds > 300 unless hp_p2p_webhook_stopped == 1)
          * on (job, instance, integration) group_left (error) hp_p2p_webhook_info
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has events for {{ $labels.integration }} that wait for {{ $value | humanizeDuration }}"
          description: "The webhook's last error is {{ $labels.error }}. `hp-p2p status` says more."

      - alert: HpWebhookStopped
        expr: (hp_p2p_webhook_stopped == 1) * on (job, instance, integration) group_left (error) hp_p2p_webhook_info
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sends no more events to {{ $labels.integration }}"
          description: "The cause is {{ $labels.error }}. `hp-p2p status` says how to resume the webhook."

      - alert: HpWebhookReplyRefused
        expr: increase(hp_p2p_webhook_replies_refused_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has sent a reply of {{ $labels.integration }} that the contract refused"
          description: "`hp-p2p status` and the node's log have the contract's reason."

      - alert: HpReadsFail
        expr: hp_p2p_broken{duty="reads"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot serve reads"
          description: "`hp-p2p status` has the cause and the remedy."

      - alert: HpClockOff
        expr: abs(hp_p2p_clock_offset_seconds) > 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a clock that is more than 2 s off the other validators' clocks"
          description: "Synchronize the clock of every node with NTP."

      - alert: HpDiskLow
        expr: hp_p2p_disk_free_bytes < clamp_max(hp_p2p_disk_size_bytes * 0.4, 2^30) or hp_p2p_disk_free_bytes < hp_p2p_disk_size_bytes / 20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space"
          description: "Less than 5 % is free, or less than both 1 GiB and 40 %. Free some space, or set `history` in hp.cfg to keep fewer ledgers."

      - alert: HpLimitNear
        expr: hp_p2p_limit_used_ratio >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit {{ $labels.limit }}"
          description: "`hp-p2p status` says how to raise it. Raise a limit of the contract on every node before it is reached."

      - alert: HpBackupFailed
        expr: hp_p2p_backup_failed == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not write its last backup"
          description: "`hp-p2p status` says why, and when the last backup succeeded."

      - alert: HpBackupOld
        expr: time() - (hp_p2p_backup_timestamp_seconds != 0) > 2 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} was last backed up {{ $value | humanizeDuration }} ago"
          description: "Check the job that runs `hp-p2p backup`. For a service, `systemctl list-timers` shows it."

      - alert: HpBackupMissing
        expr: hp_p2p_backup_timestamp_seconds == 0 and on (job, instance) hp_p2p_node_info{role="validator"}
        for: 2d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is a validator, and has no backup on record"
          description: "Run `hp-p2p backup` each night."

      - alert: HpBackupCopyFailed
        expr: hp_p2p_backup_copy_failed == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not copy its backups to another machine"
          description: "`hp-p2p status` says why, and which backup arrived last."

      - alert: HpBackupCopyOld
        expr: time() - (hp_p2p_backup_copy_timestamp_seconds != 0) > 2 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The last backup of {{ $labels.instance }} reached another machine {{ $value | humanizeDuration }} ago"
          description: "Later ones would be lost with the machine. Check the job that runs `hp-p2p backup --copy-to`."

      - alert: HpUnexpectedErrors
        expr: increase(hp_p2p_unexpected_errors_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has survived an error that none of its parts handled"
          description: "`hp-p2p doctor` names the error. Please report it, and restart the node if something hangs."
