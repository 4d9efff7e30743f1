import { expect, test } from 'vitest'
import { genesisLedger } from '../../src/base/codec/ledger.ts'
import type { Ledger, PublicKey, Vote } from '../../src/base/model/index.ts'
import { tipOf } from '../../src/consensus/close-ledger.ts'
import { Consensus } from '../../src/consensus/consensus.ts'
import { makeConfig, SIGNERS } from '../unit/storage/ledger/chain.ts'
import { SIGNATURE } from './messages.ts'

const config = makeConfig(SIGNERS.slice(0, 4))
const [self, b, c, leaver] = config.unl as [PublicKey, PublicKey, PublicKey, PublicKey]
const genesis = genesisLedger({ contractId: 'early', config, stateRoot: '01'.repeat(32) })

/** The core after ledger 1, with which the last validator leaves; `early` have voted for nil in ledger 2 before that. */
function coreAfterLeaving(early: PublicKey[]): Consensus {
  const core = new Consensus({ self, config, tip: tipOf(genesis) })
  core.start()
  for (const validator of early) {
    const vote: Vote = {
      validator,
      seq: 2,
      round: 0,
      kind: 'precommit',
      hash: null,
      proposals: [],
      signature: SIGNATURE
    }
    core.step({ type: 'vote', vote })
  }
  const header = { ...genesis.header, seq: 1, prevHash: genesis.hash, timeMs: 1 }
  const ledger: Ledger = {
    ...genesis,
    header,
    hash: '02'.repeat(32),
    config: makeConfig(SIGNERS.slice(0, 4), { unl: [self, b, c] })
  }
  core.step({ type: 'certified', ledger, certificate: { seq: 1, round: 0, hash: ledger.hash, signatures: [] } })
  return core
}

test('a vote that came early counts only when its validator is still one', () => {
  expect(coreAfterLeaving([leaver])).toMatchObject({ seq: 2, quorum: 3, round: 0 })
})

test('an early vote of a validator that stays counts', () => {
  expect(coreAfterLeaving([b])).toMatchObject({ seq: 2, quorum: 3, round: 1 })
})
