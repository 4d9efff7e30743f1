import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, it } from 'vitest'
import { findInPath } from '../../../src/base/util/executable.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const RULES = resolve('cfg/monitoring/alerts.yml')

/** Each series has a healthy course and a faulty course. A course is its start and its growth in each of 20 steps. */
const CASES: [alert: string, series: Record<string, [healthy: string, faulty?: string]>, stepMinutes?: number][] = [
  ['HpNodeDown', { 'up{job="hp-p2p"}': ['1+0', '0+0'] }],
  ['HpNoLedgers', { 'hp_p2p_sync_state{state="stalled"}': ['0+0', '1+0'] }],
  ['HpNoLedgers', { 'hp_p2p_sync_state{state="waiting-for-quorum"}': ['0+0', '1+0'] }],
  ['HpDiverged', { 'hp_p2p_sync_state{state="diverged"}': ['0+0', '1+0'] }],
  ['HpForked', { 'hp_p2p_sync_state{state="forked"}': ['0+0', '1+0'] }],
  ['HpEquivocation', { hp_p2p_validators_equivocating: ['0+0', '1+0'] }],
  ['HpBehind', { 'hp_p2p_sync_state{state="catching-up"}': ['0+0', '1+0'] }],
  [
    'HpQuorumAtRisk',
    { hp_p2p_validators_present: ['3+0'], hp_p2p_validators_needed: ['3+0'], hp_p2p_validators: ['3+0', '4+0'] }
  ],
  [
    'HpQuorumAtRisk',
    {
      'hp_p2p_indispensable_nodes{as="voter"}': ['0+0', '3+0'],
      // The fourth validator votes through the others, or not at all.
      hp_p2p_validators_present: ['3+0'],
      hp_p2p_validators_needed: ['3+0'],
      hp_p2p_validators: ['4+0']
    }
  ],
  ['HpOnlyRelay', { 'hp_p2p_indispensable_nodes{as="relay"}': ['0+0', '1+0'] }],
  ['HpValidatorAbsent', { hp_p2p_validator_connected: ['1+0', '0+0'] }],
  ['HpValidatorSilent', { hp_p2p_validator_not_voting: ['0+0', '1+0'], hp_p2p_validator_connected: ['1+0'] }],
  [
    'HpValidatorLate',
    {
      'hp_p2p_validator_ledgers_total{proposal="late"}': ['0+5', '0+40'],
      'hp_p2p_validator_ledgers_total{proposal="included"}': ['0+20']
    }
  ],
  [
    'HpContractFails',
    {
      'hp_p2p_conditions{code="requests-fail",severity="warning"}': ['0+0', '1+0'],
      'hp_p2p_conditions{code="requests-fail",severity="note"}': ['1+0']
    }
  ],
  ['HpResultsDiffer', { hp_p2p_execution_differences_total: ['3+0', '3+1'] }],
  ['HpResultsDiffer', { 'hp_p2p_ledger_results_total{result="void"}': ['3+0', '3+1'] }],
  ['HpResultsDiffer', { 'hp_p2p_ledger_results_total{result="state-only"}': ['3+0', '3+1'] }],
  [
    'HpExecutionsSlow',
    {
      hp_p2p_execution_duration_seconds_sum: ['0+10', '0+60'],
      hp_p2p_execution_duration_seconds_count: ['0+10'],
      hp_p2p_execution_timeout_seconds: ['10+0']
    }
  ],
  ['HpInputsRefused', { 'hp_p2p_user_inputs_total{result="refused"}': ['0+5', '0+500'] }],
  ['HpBackupFailed', { hp_p2p_backup_failed: ['0+0', '1+0'] }],
  // The clock of these tests begins at 0.
  ['HpBackupOld', { hp_p2p_backup_timestamp_seconds: ['-90000+0', '-180000+0'] }],
  [
    'HpBackupMissing',
    { hp_p2p_backup_timestamp_seconds: ['1+10800', '0+0'], 'hp_p2p_node_info{role="validator"}': ['1+0'] },
    180
  ],
  ['HpBackupCopyFailed', { hp_p2p_backup_copy_failed: ['0+0', '1+0'] }],
  ['HpBackupCopyOld', { hp_p2p_backup_copy_timestamp_seconds: ['0+0', '-180000+0'] }],
  ['HpUnexpectedErrors', { hp_p2p_unexpected_errors_total: ['3+0', '3+1'] }],
  [
    'HpWebhookLags',
    {
      'hp_p2p_webhook_lag_seconds{integration="erp"}': ['2+0', '0+60'],
      'hp_p2p_webhook_stopped{integration="erp"}': ['0+0'],
      'hp_p2p_webhook_info{integration="erp",error="timeout"}': ['1+0']
    }
  ],
  [
    'HpWebhookStopped',
    {
      'hp_p2p_webhook_lag_seconds{integration="erp"}': ['2+0', '0+60'],
      'hp_p2p_webhook_stopped{integration="erp"}': ['0+0', '1+0'],
      'hp_p2p_webhook_info{integration="erp",error="pruned"}': ['1+0']
    }
  ],
  ['HpWebhookReplyRefused', { hp_p2p_webhook_replies_refused_total: ['3+0', '3+1'] }],
  ['HpLimitNear', { 'hp_p2p_limit_used_ratio{limit="contractfilebytes"}': ['0.79+0', '0.8+0'] }],
  ['HpReadsFail', { 'hp_p2p_broken{duty="reads"}': ['0+0', '1+0'] }],
  ['HpClockOff', { hp_p2p_clock_offset_seconds: ['0.1+0', '-5+0'] }],
  ['HpDiskLow', { hp_p2p_disk_free_bytes: ['5e10+0', '4e9+0'], hp_p2p_disk_size_bytes: ['1e11+0'] }],
  ['HpDiskLow', { hp_p2p_disk_free_bytes: ['2e9+0', '1e9+0'], hp_p2p_disk_size_bytes: ['1e10+0'] }],
  ['HpDiskLow', { hp_p2p_disk_free_bytes: ['4.9e8+0', '1e8+0'], hp_p2p_disk_size_bytes: ['5e8+0'] }]
]

it.for([1, 180])(
  'each alert fires on its fault, and only then, in steps of %i min',
  { timeout: 60_000 },
  async (step, { skip }) => {
    expect(new Set(CASES.map(([alert]) => alert))).toEqual(
      new Set(readFileSync(RULES, 'utf8').match(/(?<=alert: )\w+/g))
    )
    skip(findInPath('promtool') === null, 'Prometheus is not installed')
    const tests = CASES.filter(([, , own = 1]) => own === step).flatMap(([alert, courses]) =>
      [false, true].map((isFaulty) => ({
        interval: `${step}m`,
        input_series: Object.entries(courses).map(([series, [healthy, faulty = healthy]]) => ({
          series,
          values: `${isFaulty ? faulty : healthy}x20`
        })),
        promql_expr_test: [
          {
            expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
            eval_time: `${20 * step}m`,
            exp_samples: isFaulty ? [{ labels: `{alertname="${alert}"}`, value: 1 }] : []
          }
        ]
      }))
    )
    const path = join(await makeTempDir(), 'tests.yml')
    writeFileSync(path, JSON.stringify({ rule_files: [RULES], evaluation_interval: `${step}m`, tests }))
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', path], { encoding: 'utf8' })
    expect(status, stdout + stderr).toBe(0)
  }
)
