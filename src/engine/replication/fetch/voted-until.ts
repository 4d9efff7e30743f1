/**
 * Both sides of the `voted-until` request, which helps a validator that has lost its journal to vote again.
 *
 * Such a validator abstains until a ledger closes that it cannot have voted on before. Normally the ledger's time shows
 * that. If ledger time runs ahead of the clocks, it does not, so the validator asks the others for the highest ledger
 * that they have voted on. See "Without its journal" in protocols/consensus.md.
 */

import type { Logger } from 'pino'
import { CodecError, decodeCanonical } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { CLOCK_MARGIN_MS } from '../../../consensus/abstention.ts'
import { type Network, RequestError } from '../../../network/index.ts'
import type { ConsensusDriver } from '../driver/consensus-driver.ts'
import type { PeerChoice } from './peer-choice.ts'

const SERVICE = 'voted-until'
const ANSWER_BYTES = 16
const ANSWER_TIMEOUTS = { firstByteMs: 5000, totalMs: 5000 }
const ASK_EVERY_MS = 2000

export async function serveVotedUntil(network: Network, driver: ConsensusDriver): Promise<void> {
  const options = { maxRequestBytes: 1, maxResponseBytes: ANSWER_BYTES, parallel: { perPeer: 1, observers: 4 } }
  await network.handle(SERVICE, 1, options, async () => {
    const seq = driver.votedUntil
    if (seq === null) throw new RequestError('refused', 'this validator does not know what it has said')
    return pb.VotedUntil.encode({ seq })
  })
}

export interface VotedUntilPollOptions {
  driver: Pick<ConsensusDriver, 'hearVotedUntil' | 'abstentionEndedBy' | 'tip'>
  network: Pick<Network, 'report' | 'request'>
  peers: PeerChoice
  log: Logger
  signal: AbortSignal
}

/** Polls the other validators while the abstention lasts, and passes their answers to the consensus core. */
export function pollVotedUntil({ driver, network, peers, log, signal }: VotedUntilPollOptions): void {
  if (driver.abstentionEndedBy !== null) return
  const asking = new Set<PublicKey>()

  const ask = async (validator: PublicKey): Promise<void> => {
    asking.add(validator)
    try {
      const options = { maxResponseBytes: ANSWER_BYTES, timeouts: ANSWER_TIMEOUTS, signal }
      const answer = await network.request(validator, SERVICE, new Uint8Array(0), options)
      const { seq } = decodeCanonical(pb.VotedUntil, answer, { maxBytes: ANSWER_BYTES, name: 'answer' })
      driver.hearVotedUntil(validator, seq)
    } catch (error) {
      if (error instanceof CodecError) network.report(validator, 'wrong-answer', error.message)
      log.debug(`${validator} does not say how far it has voted: ${(error as Error).message}`)
    } finally {
      asking.delete(validator)
    }
  }

  const poll = (): void => {
    if (driver.abstentionEndedBy !== null) clearInterval(timer)
    // No question is needed while agreed time will end the abstention soon.
    if (driver.abstentionEndedBy !== null || driver.tip.timeMs <= Date.now() + CLOCK_MARGIN_MS) return
    for (const validator of peers.validators()) if (!asking.has(validator)) void ask(validator)
  }

  const timer = setInterval(poll, ASK_EVERY_MS)
  signal.addEventListener('abort', () => clearInterval(timer))
  poll()
}
