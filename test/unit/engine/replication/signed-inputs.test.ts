import { describe, expect, it } from 'vitest'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import { openProposal } from '../../../../src/engine/replication/driver/proposal-parts.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { ForwardInbox } from '../../../../src/engine/replication/forwarding/inbox.ts'
import { SignedInputs } from '../../../../src/engine/replication/inputs/signed-inputs.ts'
import { signInput } from '../../../helpers/signed-input.ts'
import { RESULT, TIP, Validator } from '../../consensus/helpers.ts'
import {
  log,
  makeLedger,
  makeSigner,
  makeTip,
  NETWORK,
  signForward,
  signInputs,
  TestUser
} from './forwarding/helpers.ts'

type Input = ReturnType<typeof signInput>

const node = makeSigner()
const user = new TestUser(node.publicKey)
const sign = (nonce: number, maxSeq = 20, text = 'pay 1') => signInput(user.signer, text, nonce, maxSeq)
const altered = { ...sign(1), content: sign(1, 20, 'pay 9').content }

/** A node whose last ledger is 10. */
function makeNode(knownFrom = 0, isSupported = true) {
  const pending = new PendingInputs()
  const inputs = new SignedInputs(
    pending,
    { ...makeTip(10), knownFrom },
    () => {},
    () => isSupported
  )
  const submit = ({ content, signed }: Input, limits = { maxOffset: 10, userBytes: 0 }) => {
    const answers: (string | number)[] = []
    inputs.submit(user.next(), content, signed.signature, limits, (told) =>
      answers.push(told.status === 'accepted' ? told.seq : told.reason)
    )
    return answers
  }
  const close = (seq: number, ...taken: Input[]) => {
    inputs.ledgerClosed({ ...makeLedger(seq), inputs: taken } as Ledger)
    pending.ledgerClosed(taken)
  }
  return { pending, submit, close }
}

describe('a submitted input', () => {
  it('is rejected immediately where no ledger may take it', () => {
    const { pending, submit } = makeNode()
    expect(submit({ ...sign(1), content: Buffer.from('{}') })).toEqual(['bad_msg_format'])
    expect(submit(sign(1, 21))).toEqual(['max_ledger_offset_exceeded'])
    expect(submit(sign(1, 75), { maxOffset: 0, userBytes: 0 })).toEqual(['max_ledger_offset_exceeded'])
    expect(submit(sign(1, 10))).toEqual(['max_ledger_expired'])
    expect(submit(altered)).toEqual(['bad_sig'])
    expect(submit(sign(1))).toEqual([])
    expect(submit(sign(1))).toEqual(['already_submitted'])
    expect(submit(sign(1, 19))).toEqual(['nonce_expired'])
    expect(submit(sign(2), { maxOffset: 10, userBytes: 9 })).toEqual(['round_inputs_overflow'])
    expect(pending.size).toBe(1)
  })

  it('gets one answer and leaves the queue, whatever becomes of it', () => {
    const { pending, submit, close } = makeNode()
    const answers = [sign(2), sign(1), sign(3, 12), sign(4)].map((input) => submit(input))
    close(11, sign(2))
    expect(answers).toEqual([[11], ['nonce_expired'], [], []])
    expect(submit(sign(2))).toEqual(['already_submitted'])
    close(12)
    expect(pending.size).toBe(1)
    pending.setInputBytes(1)
    close(13)
    expect(answers).toEqual([[11], ['nonce_expired'], ['max_ledger_expired'], ['round_inputs_overflow']])
  })

  it('is proposed with its whole burst, although another user waits too', () => {
    const { pending, submit } = makeNode()
    new TestUser(node.publicKey).send(pending, 'patient')
    for (let nonce = 1; nonce <= 100; nonce++) submit(sign(nonce))
    expect(pending.select(100_000, []).inputs).toHaveLength(101)
  })

  it('is accepted once after another node has brought it into a ledger', () => {
    const { pending, submit, close } = makeNode()
    close(11, sign(1))
    expect([submit(sign(1)), submit(sign(1)), pending.size]).toEqual([[11], ['already_submitted'], 0])
  })

  it('is rejected where a damaged ledger may hold it', () => {
    const { submit } = makeNode(20)
    expect([submit(sign(1, 19)), submit(sign(1, 20))]).toEqual([['max_ledger_expired'], []])
  })
})

describe('a validator', () => {
  const makePool = (signer = makeSigner()) =>
    new ProposalPool({ networkId: NETWORK, signer, log, inputBytes: () => 1000, fetch: async () => [] })

  function makeInbox(knownFrom = 0, isTooNew = () => false) {
    const chain = { tip: makeTip(10) }
    const unused = { fetch: () => Promise.reject(), sourceOf: String, onInputs() {}, onBadForward() {} }
    const rules = { proposes: () => true, tip: () => chain.tip, knownFrom, inputBytes: () => 1000 }
    const inbox = new ForwardInbox({
      book: makePool().forwardBook,
      log,
      isTooNew,
      refusesUnsigned: () => true,
      ...rules,
      ...unused
    })
    const forward = async ({ content, signed: { signature } }: Input) => {
      const inputs = [{ user: 0, ordinal: 0, content, signature }]
      const batch = signForward(node, { untilSeq: 50, users: [user.entry], inputs })
      return (await inbox.receive(node.publicKey, { forward: batch })).verdict
    }
    return { chain, inbox, forward }
  }

  it('leaves out a proposal with an altered input, also when it knows the signature', async () => {
    const pool = makePool()
    const hear = (input: Input) => {
      const selection = { users: [user.entry], inputs: [{ ...input, ordinal: 0 }] }
      const { whole } = makePool(node).create({
        seq: 1,
        lcl: TIP.hash,
        timeMs: 1,
        result: RESULT,
        selection,
        approvals: []
      })
      return pool.take(whole, openProposal(whole, NETWORK), [])
    }
    expect((await hear(sign(1)))?.inputs).toMatchObject([{ id: sign(1).id, signed: { nonce: 1n, maxSeq: 20 } }])
    expect(await hear(altered)).toBeNull()
  })

  it('refuses a forwarded signed input below wire version 4', async () => {
    expect(await makeInbox(0, () => true).forward(sign(1))).toBe('refused')
    expect(await makeInbox().forward(sign(1))).toBe('taken')
  })

  it('refuses a forwarded input that is altered, or that a damaged ledger may hold', async () => {
    const { forward } = makeInbox(20)
    expect([await forward(altered), await forward(sign(1, 19)), await forward(sign(1))]).toEqual([
      'refused',
      'refused',
      'taken'
    ])
  })

  it('refuses forwarded inputs that the next ledgers would leave out', async () => {
    const { inbox, forward } = makeInbox()
    const { verdict } = await inbox.receive(node.publicKey, { forward: signInputs(node, user, ['unsigned']) })
    expect([verdict, await forward(sign(1, 75)), inbox.hasInputs]).toEqual(['refused', 'refused', false])
    expect(await forward(sign(1, 74))).toBe('taken')
  })

  it('stops proposing a forwarded input when it expires', async () => {
    const { chain, inbox, forward } = makeInbox()
    await forward(sign(1, 12))
    for (const seq of [11, 12]) {
      expect(inbox.hasInputs).toBe(true)
      chain.tip = makeTip(seq)
      inbox.ledgerClosed(makeLedger(seq))
    }
    expect(inbox.hasInputs).toBe(false)
  })
})

describe('a signed input below wire version 4', () => {
  it('is rejected with the reason', () => {
    expect(makeNode(0, false).submit(sign(1))).toEqual(['validators_not_updated'])
  })

  it('makes its proposal count as missing', () => {
    const countVotes = (wire: number) => {
      const validator = new Validator(4, { wireOf: () => wire })
      validator.proposals[3]?.inputs.push(sign(1))
      validator.propose(0, 1, 2, 3)
      return validator.votes().length
    }
    expect([3, 4].map(countVotes)).toEqual([0, 1])
  })
})
