import { pino } from 'pino'
import {
  encodeForwardPayload,
  encodeSigned,
  type ForwardPayload,
  partHashOf,
  SIGNING_DOMAINS,
  signPayload
} from '../../../../../src/base/codec/index.ts'
import { challengeOf } from '../../../../../src/base/codec/user-proof.ts'
import { blake3Hex, createKeyPair, Signer } from '../../../../../src/base/crypto/index.ts'
import type { Ledger, ProposalUser } from '../../../../../src/base/model/index.ts'
import type { LedgerTip } from '../../../../../src/consensus/close-ledger.ts'
import { dedupLogAt } from '../../../../../src/consensus/dedup-log.ts'
import type { PendingInputs } from '../../../../../src/engine/mempool/pending-inputs.ts'
import type { InputSource } from '../../../../../src/engine/mempool/types.ts'
import type { Forward } from '../../../../../src/engine/replication/driver/forward-book.ts'

export const NETWORK = 'ab'.repeat(32)
export const log = pino({ level: 'silent' })

export function makeSigner(): Signer {
  return new Signer(createKeyPair())
}

/** A user who has connected to a node. */
export class TestUser {
  readonly signer = makeSigner()
  readonly sessionId: string
  readonly entry: ProposalUser
  #sent = 0

  constructor(node: string, networkId = NETWORK) {
    const nonce = Buffer.alloc(16, 7)
    this.sessionId = challengeOf(networkId, node, 99, nonce)
    const signature = this.signer.sign(Buffer.from(this.sessionId))
    this.entry = { key: this.signer.publicKey, proof: { expiryMs: 99, nonce, signature } }
  }

  get key(): string {
    return this.entry.key
  }

  next(): InputSource {
    return { user: this.key, proof: this.entry.proof, sessionId: this.sessionId, ordinal: this.#sent++ }
  }

  /** Puts an input with this text among those that wait; its id. */
  send(pending: PendingInputs, text: string): string {
    const verdict = pending.add(this.next(), Buffer.from(text))
    if (!verdict.taken) throw new Error(verdict.reason)
    return verdict.id
  }
}

/** A signed forward: users ascending by key, inputs by their index. */
export function signForward(observer: Signer, forward: Partial<ForwardPayload>): Uint8Array {
  const payload = encodeForwardPayload({ networkId: NETWORK, untilSeq: 20, users: [], inputs: [], ...forward })
  return encodeSigned(signPayload(SIGNING_DOMAINS.forward, payload, observer))
}

/** A forward of `texts`, all of one user. */
export function signInputs(observer: Signer, user: TestUser, texts: string[], untilSeq = 20): Uint8Array {
  const inputs = texts.map((text, ordinal) => ({ user: 0, ordinal, content: Buffer.from(text) }))
  return signForward(observer, { untilSeq, users: [user.entry], inputs })
}

export function hashOf(part: Uint8Array): string {
  return partHashOf(part)
}

export function makeTip(seq: number, forwarded: [string, number][] = []): LedgerTip {
  return {
    networkId: NETWORK,
    seq,
    hash: blake3Hex(Buffer.from(`ledger ${seq}`)),
    timeMs: seq,
    stateRoot: '00'.repeat(32),
    configHash: '00'.repeat(32),
    inputCount: 0,
    forwarded: new Map(forwarded),
    nonces: new Map(),
    hasSignedInputs: false,
    taken: dedupLogAt(undefined)
  }
}

/** As much of a ledger as forwarding looks at. */
export function makeLedger(
  seq: number,
  inputs: { id: string; untilSeq?: number }[] = [],
  users: string[] = []
): Ledger {
  return {
    header: { seq },
    users,
    inputs: inputs.map(({ id, untilSeq = 20 }) => ({ id, untilSeq }))
  } as unknown as Ledger
}

export function textsOf(forwards: readonly Forward[]): string[] {
  return forwards.flatMap(({ inputs }) => inputs.map(({ content }) => Buffer.from(content).toString()))
}
