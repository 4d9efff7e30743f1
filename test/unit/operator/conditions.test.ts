import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { TROUBLESHOOTING, withConditionTables } from '../../../scripts/condition-tables.ts'
import { formatStatus } from '../../../src/cli/operator/status-text.ts'
import { NodeConditions } from '../../../src/client/conditions.ts'
import { type ClientErrorCode, HotPocketClientError } from '../../../src/client/errors.ts'
import { explainRolloutBlocker, findRolloutBlocker } from '../../../src/operator/admin-api/health.ts'
import {
  answerProbe,
  type DoctorCheck,
  type NodeStatus,
  type Resilience
} from '../../../src/operator/admin-api/index.ts'
import { describeResilience } from '../../../src/operator/admin-api/resilience-words.ts'
import { CATALOGUE, type Code, SECTIONS } from '../../../src/operator/diagnosis/catalogue.ts'
import { raise, toConditions } from '../../../src/operator/diagnosis/check.ts'
import { toPublic } from '../../../src/operator/diagnosis/for-users.ts'
import { examineSync } from '../../../src/operator/diagnosis/progress.ts'
import { examineQuorum } from '../../../src/operator/diagnosis/quorum.ts'
import { examineExposure } from '../../../src/operator/diagnosis/risks.ts'
import type { NodeView } from '../../../src/operator/node-view.ts'
import { UserConditions } from '../../../src/users/server/conditions.ts'
import { STATUS } from './admin-api/fake-source.ts'

const statusWith = (...checks: DoctorCheck[]): NodeStatus => ({ ...STATUS, conditions: toConditions(checks) })
const GONE = 'e1'.repeat(32)
const HALTED: Resilience = {
  closes: false,
  survives: { least: 0, most: 0 },
  needs: [],
  mayNeed: [],
  unremovable: [],
  unreported: []
}

it('the manual lists each code once', () => {
  const page = readFileSync(TROUBLESHOOTING, 'utf8')
  expect(page, 'run `npm run generate:docs`').toBe(withConditionTables(page))
  expect(Object.values(SECTIONS).flatMap(Object.keys).sort()).toEqual(Object.keys(CATALOGUE).sort())
})

it.each<[Code, string, boolean]>([
  ['no-backup', 'All is well.', true],
  ['reads-off', 'All is well.', true],
  ['clock-wrong', 'The node works, but 1 condition needs attention.', true],
  ['reads-unconfined', 'Failing or delayed: reads.', true],
  ['contract-fails', 'Failing or delayed: requests.', true],
  ['interpreter-missing', 'Failing or delayed: requests, reads, votes.', false]
])('with %s, status opens with "%s", and readiness is %s', (code, verdict, isReady) => {
  const status = statusWith(raise(code, 'a cause'))
  const [first, , third] = formatStatus(status, {}, 'node').split('\n')
  expect([first, third]).toEqual([verdict, expect.stringContaining(code)])
  expect(findRolloutBlocker(status) === null).toBe(isReady)
  expect(explainRolloutBlocker(status)).toBe(isReady ? null : `a cause: ${CATALOGUE[code].remedy}`)
  const probe = () => answerProbe({ status: () => status }, '/readyz')
  if (isReady) expect(probe()).toEqual({ status: 'ready' })
  else expect(probe).toThrow(code)
})

it('in a halt, status shortens a missing key, and has no empty or misleading line', () => {
  const notVoting = [{ publicKey: GONE, cause: 'down' as const, found: 'is not connected', remedy: 'start it' }]
  const quorum = { needed: 2, present: 1, validators: 2, missing: [GONE] }
  const halted: NodeStatus = { ...STATUS, sync: 'waiting-for-quorum', quorum, notVoting, resilience: HALTED }
  const conditions = toConditions([
    ...examineQuorum(halted),
    ...examineSync(halted, { ...quorum, silenceMs: 60_000, silent: [] })
  ])
  expect(conditions.map(({ code }) => code)).toEqual(['no-quorum', 'validator-not-voting'])
  const text = formatStatus({ ...halted, conditions }, { [GONE]: 'paris' }, 'node')
  expect(text).toContain(`paris (${GONE.slice(0, 16)}…)`)
  expect(text).not.toContain(GONE)
  expect(text).not.toMatch(/^survives| {2}-$/m)
})

it('an expelled observer is first told that it is refused', () => {
  const notVoting = [{ publicKey: GONE, cause: 'refused' as const, found: 'admits only guests', remedy: 'ask it' }]
  const quorum = { needed: 1, present: 0, validators: 1, missing: [GONE] }
  const status: NodeStatus = { ...STATUS, role: 'observer', sync: 'waiting-for-quorum', quorum, notVoting }
  const [first] = toConditions([...examineSync(status, null), ...examineQuorum(status)])
  expect(first).toMatchObject({ code: 'no-quorum', cause: expect.stringContaining('only guests'), remedy: 'ask it' })
})

it('the advice on an open peer names the variable that overrides hp.cfg', () => {
  const config = { network: { restrict: true }, contract: {} }
  const node = { config, programs: { settingsOr: () => [] }, guests: { openPeers: [GONE] } }
  expect(examineExposure(node as unknown as NodeView)[0]?.advice).toContain('HP_P2P_CFG_RESTRICT')
})

it('the line on survival names the needed voters beside the only relay', () => {
  const needs: Resilience['needs'] = [
    { publicKey: 'hub', as: 'relay' },
    { publicKey: 'rome', as: 'voter' }
  ]
  expect(describeResilience({ ...HALTED, closes: true, needs }, STATUS.quorum, String).found).toMatch(
    /hub, the only relay.*nor of rome/
  )
})

it('a client learns each condition that breaks its calls, without the cause, and forgets it when it ends', () => {
  const [node, client, connection] = [new UserConditions(), new NodeConditions(), new AbortController()]
  const update = node.follow((notice) => client.take(notice), connection.signal)
  const fail = (code: ClientErrorCode, ...checks: DoctorCheck[]) => {
    node.find = () => toPublic(toConditions(checks))
    update()
    const error = new HotPocketClientError(code, 'failed')
    client.explain(error, 'requests')
    client.explain(error, 'requests')
    return error.message
  }
  for (const [code, { summary, breaks }] of Object.entries(CATALOGUE)) {
    const isTold = breaks?.includes('requests') && !['starting', 'certificate-invalid', 'requests-fail'].includes(code)
    expect(fail('timeout', raise(code as Code, '/home/private'))).toBe(
      isTold ? `failed [${code}: ${summary}]` : 'failed'
    )
  }
  expect(fail('contract_error', raise('no-quorum', ''))).toBe('failed')
  expect(fail('timeout')).toBe('failed')
  client.take({ notice: 'condition', breaks: 'requests', code: 'odd', summary: '\x1b[2J' })
  expect(fail('timeout')).toBe('failed')
  connection.abort()
})
