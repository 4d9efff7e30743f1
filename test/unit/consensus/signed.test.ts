import { describe, expect, it } from 'vitest'
import { configHashOf, LIMITS } from '../../../src/base/codec/index.ts'
import type { ConsensusConfig, Ledger, Proposal } from '../../../src/base/model/index.ts'
import { closeLedger, nextTip, tipOf } from '../../../src/consensus/close-ledger.ts'
import { signInput } from '../../helpers/signed-input.ts'
import { makeSigner } from '../engine/replication/forwarding/helpers.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP } from './helpers.ts'

const WINDOW = LIMITS.forwardLedgers
const CONFIG: ConsensusConfig = { ...makeConfig(4), interface: 'hotpocket' }
const user = makeSigner()

function close(parts: Partial<Proposal>, config = CONFIG, tip = { ...TIP, configHash: configHashOf(config) }): Ledger {
  const proposals = config.unl.map((key) => ({ ...makeProposal(key, { tip }), ...parts }))
  return closeLedger(tip, proposals, config)
}

describe('a signed input', () => {
  it.each([1, WINDOW, WINDOW + 1, 2 * WINDOW])(
    'valid for %i ledgers is taken once, however often it is proposed',
    (offset) => {
      const inputs = [signInput(user, 'once', 1, TIP.seq + offset)]
      const chain: Ledger[] = []
      let tip = TIP
      while (chain.length < 3 * WINDOW) {
        const ledger = close({ inputs }, CONFIG, tip)
        tip = nextTip(tip, ledger)
        // A node that restarts, or starts without older history, has these ledgers.
        expect(tipOf(ledger, chain.slice(2 - WINDOW).reverse())).toEqual(tip)
        chain.push(ledger)
      }
      expect(chain.flatMap((ledger) => ledger.inputs)).toEqual(inputs)
      expect(tip.nonces.size).toBe(0)
    }
  )

  it('is all that a network takes which demands signatures', () => {
    const signed = signInput(user, 'mine', 1, TIP.seq + 1)
    const invented = {
      kind: 'unsigned' as const,
      user: user.publicKey,
      id: hashOf('invented'),
      content: signed.content,
      untilSeq: 0
    }
    expect(close({ inputs: [signed, invented] }).inputs).toEqual([invented, signed])
    expect(close({ inputs: [signed, invented] }, { ...CONFIG, signedOnly: true }).inputs).toEqual([signed])
  })
})

describe('the config that a contract asks for', () => {
  const config = { ...CONFIG, roundtimeMs: 2000 }
  const result = { ...RESULT, config, configHash: configHashOf(config) }

  it('comes into force together with the approvals of operators, which win', () => {
    expect(close({ result, approvals: [{ kind: 'wire', version: 9 }] }).config).toEqual({ ...config, wireVersion: 9 })
    expect(close({ result, approvals: [{ kind: 'set', name: 'roundtimeMs', value: 1000 }] }).config).toBeNull()
  })

  it('cannot be withheld by a validator that states only its hash', () => {
    const hashOnly = { ...RESULT, configHash: result.configHash }
    for (const liar of CONFIG.unl) {
      const proposals = CONFIG.unl.map((key) => makeProposal(key, { result: key === liar ? hashOnly : result }))
      expect(closeLedger(TIP, proposals, CONFIG).config).toEqual(config)
    }
  })

  it('counts neither after a failure nor under fdlist', () => {
    expect(close({ result: { ...result, status: 'failed' } }).config).toBeNull()
    expect(close({ result }, makeConfig(4)).config).toBeNull()
  })
})
