import { expect, it } from 'vitest'
import { decodeRequestBatch } from '../../../../src/base/codec/request-batch.ts'
import { ReadError } from '../../../../src/users/reads/types.ts'
import { Acceptance } from '../../../../src/users/requests/service/acceptance.ts'
import { submitChecked } from '../../../../src/users/requests/service/budgeted.ts'
import { Gate } from '../../../../src/users/requests/service/gate.ts'
import { RefusalBudget } from '../../../../src/users/requests/service/refusal-budget.ts'
import type { Outcome, Submission } from '../../../../src/users/requests/types.ts'
import { USERS } from '../../storage/ledger/chain.ts'
import { PaperNetwork, utf8 } from './rig.ts'

const ANSWERED: Outcome = { status: 'answered', seq: 1, answers: [{ kind: 'text', payload: utf8('done') }] }

/** The real gate and budget, between an intake and a program that admits only `join`. */
function createNode(failure?: ReadError) {
  const network = new PaperNetwork()
  const asked: string[] = []
  const queued: string[] = []
  const readWithSeq = async (_: string, question: Uint8Array) => {
    const [id, , , text = ''] = Buffer.from(question).toString().split(' ')
    asked.push(text)
    await new Promise(setImmediate)
    if (failure !== undefined) throw failure
    return { seq: 0, outputs: [utf8(text === 'join' ? `${id} json true\n` : `${id} text members\\nonly\n`)] }
  }
  const gate = new Gate({ isOn: () => true, reads: { readWithSeq } })
  const acceptance = new Acceptance({ isAdapted: () => false, outputBytes: () => 1e6 })
  const budget = new RefusalBudget({ bytesPerDay: 1e6, isIntegration: () => false, refusesHuge: () => false })
  const intake = {
    async submit({ admit, content }: Submission): Promise<Outcome> {
      const text = Buffer.from(decodeRequestBatch(content).messages[0] ?? []).toString()
      const objection = text === 'resent' ? null : admit?.()
      if (objection) return { status: 'refused', ...objection }
      queued.push(text)
      await new Promise(setImmediate)
      return ANSWERED
    }
  }
  const send = (text: string) => {
    const { user, content } = network.batch(USERS[0] as string, [text])
    return submitChecked(
      { acceptance, gate, budget },
      { user, content, origin: '192.0.2.1' } as Submission,
      intake,
      intake
    )
  }
  return { asked, queued, send }
}

it('keeps a refused request out of the queue, and gives the reason of the program', async () => {
  const { queued, send } = createNode()
  expect(await send('post')).toEqual({ status: 'refused', code: 'contract_error', reason: 'members\nonly' })
  expect(queued).toEqual([])
})

it('lets the requests behind an admitted one follow in order, and no longer asks about a known user', async () => {
  const { asked, queued, send } = createNode()
  await Promise.all(['early', 'join', 'first', 'second'].map(send))
  await send('third')
  expect(asked).toEqual(['early', 'join'])
  expect(queued).toEqual(['join', 'first', 'second', 'third'])
})

it('does not ask about a batch that the intake knows already', async () => {
  const { asked, send } = createNode()
  expect([await send('resent'), asked]).toEqual([ANSWERED, []])
})

it.each([
  ['off', { status: 'answered' }],
  ['failed', { status: 'answered' }],
  ['unavailable', { status: 'answered' }],
  ['busy', { status: 'refused', code: 'busy' }]
] as const)('if the read is %s, the outcome is %j', async (code, outcome) => {
  expect(await createNode(new ReadError(code, '')).send('post')).toMatchObject(outcome)
})
