import { expect, it } from 'vitest'
import { CLOCK_KEY } from '../../../src/base/model/jobs.ts'
import type { Settlement } from '../../../src/engine/api/data.ts'
import { summarize } from '../../../src/operator/admin-api/conditions.ts'
import { toConditions } from '../../../src/operator/diagnosis/check.ts'
import { examineCalls } from '../../../src/operator/diagnosis/failing-calls.ts'
import { Refusal } from '../../../src/sdk/node/api.ts'
import { encode } from '../../../src/sdk/node/framing.ts'
import { SettledCalls } from '../../../src/users/server/service/settled-calls.ts'

const CRASH = new Refusal('the contract failed on this request')

/** A node without users of its own. */
function setUp() {
  const chain = { dates: { lastDeploy: null as { seq: number; timeMs: number } | null } }
  const settledRequests = new SettledCalls(chain as never)
  const gateway = { recentRequests: { failures: null }, settledRequests }
  const node = { chain, gateway, config: { dir: '/nonexistent' }, clock: Date }
  let seq = 0
  const settle = (answers: Record<string, unknown>, ledgers = 1): void => {
    const outputs = Object.entries(answers).map(([user, answer]) => ({
      user,
      content: Buffer.from(encode('7', answer, false), 'latin1')
    }))
    for (let count = 0; count < ledgers; count++) {
      const ledger = { header: { seq: ++seq, timeMs: seq }, inputs: outputs }
      for (const _ of ['certain', 'agreed'])
        settledRequests.note({ status: 'ok', ledger, outputs } as unknown as Settlement)
    }
  }
  const deploy = (): void => {
    chain.dates.lastDeploy = { seq, timeMs: seq }
  }
  return { settle, deploy, conditions: () => toConditions(examineCalls(node as never, 'requests')) }
}

it("reports the failures of other nodes' users after a deploy, until the next one", () => {
  const { settle, deploy, conditions } = setUp()
  settle({ ann: 'done' })
  deploy()
  settle({ ann: CRASH }, 2)
  settle({ [CLOCK_KEY]: 'a job', bob: new Refusal('too low') })
  expect(conditions()).toEqual([])
  settle({ ann: CRASH })
  expect(conditions()[0]?.cause).toMatch(/^3 of 3 recent requests have failed in the network \(the contract failed/)
  expect(summarize(conditions())).toMatch(/^Most recent calls fail/)
  deploy()
  expect(conditions()).toEqual([])
})

it('lets a stranger with many keys raise no alarm, and not even a note while others are served', () => {
  const { settle, conditions } = setUp()
  const flood = Object.fromEntries(Array.from({ length: 100 }, (_, index) => [`key ${index}`, CRASH]))
  settle(flood, 100)
  expect(conditions()).toMatchObject([{ code: 'requests-fail', severity: 'note', breaks: [], unready: false }])
  settle({ ...flood, ann: 'done' })
  settle({ mallory: CRASH }, 9)
  expect(conditions()).toEqual([])
})
