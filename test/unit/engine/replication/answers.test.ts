import { join } from 'node:path'
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import type { ConsensusConfig } from '../../../../src/base/model/index.ts'
import type { Settlement } from '../../../../src/engine/api/data.ts'
import { Answers } from '../../../../src/engine/replication/execution/answers.ts'
import { DeliveredMark } from '../../../../src/engine/replication/execution/delivered.ts'
import type { UserNotice } from '../../../../src/users/index.ts'
import { asideIn } from '../../../helpers/set-aside.ts'
import { openStore, outputsOf, USER } from './execution-rig.ts'

const STATE_ROOT = '05'.repeat(32)
const ABSENT = 'cd'.repeat(32)
const ids = ['01'.repeat(32), '02'.repeat(32)]

function settlementOf(seq: number, timeMs = seq): Settlement {
  const inputs = ids.map((id) => ({ kind: 'unsigned', user: USER, id }))
  const ledger = {
    hash: String(timeMs).padStart(64, '0'),
    header: { seq, timeMs, result: {} },
    inputs
  } as Settlement['ledger']
  return {
    status: 'ok',
    stateRoot: STATE_ROOT,
    ledger,
    outputs: [...outputsOf(`${seq}`), { user: ABSENT, content: Buffer.from('unheard') }]
  }
}

let rig: Awaited<ReturnType<typeof openStore>>
let told: string[]
let settled: object[]
let answers: Answers

async function start(): Promise<void> {
  const server = {
    users: () => [],
    deliver: (user: string, content: Uint8Array) => (user === USER ? told.push(Buffer.from(content).toString()) : 0),
    notify: (_: string, notice: UserNotice) =>
      notice.notice === 'inputs_settled' ? settled.push({ ...notice, after: told.at(-1) }) : told.push(notice.notice)
  }
  const mark = await DeliveredMark.open(join(rig.dir, 'delivered'), '01'.repeat(32), asideIn(rig.dir))
  onTestFinished(() => mark.close())
  answers = new Answers({ users: { server }, chain: { agreed: {} as ConsensusConfig } }, rig.ledgers.executions, mark)
}

const give = (...seqs: number[]) => Promise.all(seqs.map((seq) => answers.give(settlementOf(seq))))

beforeEach(async () => {
  rig = await openStore()
  told = []
  settled = []
  await start()
})

test('a new ledger is answered without waiting for the store, which then records who was told', async () => {
  const giving = give(1)
  expect(told).toEqual(['1'])
  await giving
  await rig.restart()
  expect((await rig.ledgers.executions.get(1, settlementOf(1).ledger.hash)).told).toEqual([USER])
})

test('answers are given once, however often and late they are learnt', async () => {
  await give(1, 1, 5, 1, 3, 3)
  await give(5, 3)
  expect(told).toEqual(['1', '5', '3'])
})

test.each([false, true])('answers are given once over a restart, ledger store lost: %s', async (isLost) => {
  await give(3, 1)
  await rig.restart(isLost ? (level) => level.clear() : undefined)
  await start()
  await give(1, 3, 4)
  expect(told).toEqual(['3', '1', '4'])
})

test('other ledgers of the same numbers are answered, after all nodes went back to a backup', async () => {
  await give(8)
  await start()
  await answers.give(settlementOf(9, 11))
  await answers.give(settlementOf(8, 10))
  expect(told).toEqual(['8', '9', '8'])
})

test('users hear when their inputs came to nothing, and last of all which inputs are settled', async () => {
  await give(1)
  await answers.give({ status: 'ok', stateRoot: STATE_ROOT, ledger: settlementOf(2).ledger, outputs: [] })
  await answers.give({ status: 'void', ledger: settlementOf(3).ledger })
  await answers.give({ status: 'failed', ledger: settlementOf(4).ledger, reason: 'exit code 3' })
  const notice = { notice: 'inputs_settled', ids }
  expect(told).toEqual(['1', 'ledger_void', 'execution_failed'])
  expect(settled).toEqual([
    { ...notice, seq: 1, status: 'ok', after: '1' },
    { ...notice, seq: 2, status: 'ok', after: '1' },
    { ...notice, seq: 3, status: 'void', after: 'ledger_void' },
    { ...notice, seq: 4, status: 'failed', after: 'execution_failed' }
  ])
})
