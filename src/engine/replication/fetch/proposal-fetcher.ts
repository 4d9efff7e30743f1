/**
 * The client of the `proposals` request. `ProposalPool` uses it when a gossiped proposal came without its large parts,
 * and when a vote's hint names proposals that this node lacks. Each answer must be a requested proposal, correctly
 * signed and with all its parts.
 */

import type { Logger } from 'pino'
import {
  CodecError,
  decodeProposalMessage,
  HASH_BYTES,
  hexToBytes,
  PROPOSAL_LIMITS,
  type ProposalMessage,
  partHashOf,
  proposalHashOf
} from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import { Demotions, Fetch, optionsOf } from '../../../network/fetch/fetch.ts'
import type { Turn } from '../../../network/fetch/race.ts'
import { SERVICES } from '../../../network/fetch/service-names.ts'
import type { Network } from '../../../network/index.ts'
import { openProposal, partNamesOf } from '../driver/proposal-parts.ts'
import type { IsWanted } from '../driver/proposal-pool.ts'

interface Fetched {
  message: ProposalMessage
  seq: number
}

/** Proposals that are being fetched together, from several peers. */
interface Search {
  missing: Set<Hash>
  found: ProposalMessage[]
  /** Absent in a search for the parts of a gossiped proposal. */
  isWanted: IsWanted | undefined
}

/**
 * Returns the key by which open requests are deduplicated. A request for parts may reach a peer before the proposal
 * does, so it must not suppress a later request for a hint.
 */
function nameOfRequest({ isWanted }: Search, peer: PublicKey, hash: Hash): string {
  return `${isWanted === undefined ? 'parts' : 'hint'} ${peer} ${hash}`
}

export class ProposalFetcher {
  readonly #network: Network
  readonly #networkId: Hash
  readonly #log: Logger
  /** The open requests. They are not repeated, which matters for large proposals on a slow link. */
  readonly #asked = new Set<string>()
  readonly #demotions = new Demotions()

  constructor(network: Network, networkId: Hash, log: Logger) {
    this.#network = network
    this.#networkId = networkId
    this.#log = log
  }

  /**
   * Returns the proposals that any peer in `from` has.
   *
   * @param isWanted fetching stops at the first proposal that fails this test
   */
  async fetch(hashes: Hash[], from: PublicKey[], signal: AbortSignal, isWanted?: IsWanted): Promise<ProposalMessage[]> {
    const search: Search = { missing: new Set(hashes), found: [], isWanted }
    const others = from.filter((peer) => peer !== this.#network.publicKey)
    const fetch = new Fetch({
      sources: () => others.filter((peer) => this.#unasked(search, peer).length > 0),
      log: this.#log,
      demotions: this.#demotions,
      onWrongAnswer: (peer, { message }) => this.#network.report(peer, 'wrong-answer', message)
    })
    await fetch.get('proposals', (turn) => this.#askForMissing(search, turn), signal)
    return search.found
  }

  #unasked(search: Search, peer: PublicKey): Hash[] {
    return [...search.missing].filter((hash) => !this.#asked.has(nameOfRequest(search, peer, hash)))
  }

  /** Returns true once nothing more is needed. */
  async #askForMissing(search: Search, turn: Turn): Promise<true | null> {
    const { missing, found, isWanted = () => true } = search
    const wanted = this.#unasked(search, turn.source)
    for (const hash of wanted) this.#asked.add(nameOfRequest(search, turn.source, hash))
    try {
      for await (const { message, seq } of this.#ask(wanted, turn)) {
        // Another peer was quicker.
        if (!missing.delete(proposalHashOf(message.signed))) continue
        if (isWanted(message.signed.key, seq)) found.push(message)
        else missing.clear()
        if (missing.size === 0) return true
      }
      return null
    } finally {
      for (const hash of wanted) this.#asked.delete(nameOfRequest(search, turn.source, hash))
    }
  }

  /** Yields proposals that are wanted, signed and complete. Throws CodecError for any other answer. */
  async *#ask(wanted: Hash[], turn: Turn): AsyncGenerator<Fetched> {
    const missing = new Set(wanted)
    const request = pb.ProposalsRequest.encode({ hashes: wanted.map((hash) => hexToBytes(hash, HASH_BYTES)) })
    const options = optionsOf(turn, PROPOSAL_LIMITS.messageBytes)
    for await (const answer of this.#network.requestStream(turn.source, SERVICES.proposals, request, options)) {
      const message = decodeProposalMessage(answer)
      const payload = openProposal(message, this.#networkId)
      if (!missing.delete(proposalHashOf(message.signed))) {
        throw new CodecError('malformed', 'a proposal that was not asked for')
      }
      const names = partNamesOf(payload)
      const { parts } = message
      if (parts.length !== names.length || parts.some((part, index) => partHashOf(part) !== names[index])) {
        throw new CodecError('malformed', 'a proposal without all its parts')
      }
      yield { message, seq: payload.seq }
      if (missing.size === 0) return
    }
  }
}
