/** `npm run bench scale` counts what one answer takes in simulated networks of real cores, where every message takes one delay. */
import { genesisLedger } from '../../src/base/codec/index.ts'
import { WIRE } from '../../src/base/model/wire.ts'
import { tipOf } from '../../src/consensus/close-ledger.ts'
import { Consensus } from '../../src/consensus/consensus.ts'
import type { ConsensusEffect, ConsensusEvent } from '../../src/consensus/events.ts'
import { SIGNATURE } from '../../test/sim/messages.ts'
import { hashOf, makeConfig, makeProposal, RESULT } from '../../test/unit/consensus/helpers.ts'

const SIZES = [4, 5, 7, 16, 31, 32, 64, 100]
const INPUTS = [{ user: hashOf('user'), id: hashOf('input') }]
const ANSWERED = { ...RESULT, outputsRoot: hashOf('output') }

function simulate(validators: number): Record<string, number> {
  const config = { ...makeConfig(validators), wireVersion: WIRE.newest }
  const tip = tipOf(genesisLedger({ contractId: 'scale', config, stateRoot: RESULT.stateRoot }))
  const nodes = config.unl.map((self) => ({ self, core: new Consensus({ self, config, tip }) }))
  const inFlight: ConsensusEvent[] = []
  let isAnswered = false

  const perform = (node: (typeof nodes)[number], effects: ConsensusEffect[]): void => {
    const { self: validator, core } = node
    for (const effect of effects) {
      if (effect.type === 'propose') {
        const inputs = node === nodes[0] && effect.seq === 1 ? INPUTS : []
        const proposal = makeProposal(validator, { tip: core.tip, result: effect.result, inputs })
        inFlight.push({ type: 'proposal', proposal })
      }
      if (effect.type === 'vote') inFlight.push({ type: 'vote', vote: { ...effect, validator, signature: SIGNATURE } })
      if (effect.type === 'attest') inFlight.push({ type: 'attestation', attestation: { ...effect, validator } })
      if (effect.type === 'close') perform(node, core.step({ type: 'executed', seq: core.tip.seq, result: ANSWERED }))
      if (node === nodes[0]) isAnswered ||= core.tip.seq === 2 || (effect.type === 'result-certain' && effect.seq === 1)
    }
  }

  for (const node of nodes) {
    node.core.start()
    node.core.step({ type: 'executed', seq: 0, result: RESULT })
    if (node === nodes[0]) perform(node, node.core.step({ type: 'inputs-waiting' }))
  }
  let [delays, broadcasts, hintBytes] = [0, 0, 0]
  for (; !isAnswered; delays++) {
    if (inFlight.length === 0) throw new Error(`${validators} validators need a timer for an answer`)
    for (const message of inFlight.splice(0)) {
      broadcasts++
      if (message.type === 'vote') hintBytes += 32 * message.vote.proposals.length
      for (const node of nodes) perform(node, node.core.step(message))
    }
  }
  const perNode = (total: number): number => (total * (validators - 1)) / validators
  return {
    validators,
    delays,
    'messages to each node': perNode(broadcasts),
    'hint bytes to each node': perNode(hintBytes)
  }
}

console.table(SIZES.map(simulate))
