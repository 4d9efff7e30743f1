/**
 * Signs an integration's request so that it runs at most once for each idempotency key, across restarts and at every
 * node that has the integration. protocols/integrations.md specifies this.
 *
 * Ledgers take at most one idempotent batch for each user and expiry. A one-time user has one key, but an integration
 * has many, so each of its keys needs an expiry of its own. The key determines an ascending series of expiries, like
 * the probe sequence of a hash table, and the request gets the first that is still open. A node passes over an expiry
 * only when a ledger has settled that the request did not run with it: a batch of another key has taken it, or its time
 * has passed without this key's batch. No ledger can therefore take two attempts.
 *
 * The first half of the nonce names the key, and the second is a hash of the request. That tells an expiry which
 * another key has taken from a key that is reused for another request.
 */
import { encodeRequestBatch } from '../../base/codec/request-batch.ts'
import { Signer, toHex } from '../../base/crypto/index.ts'
import type { Hash, Ledger, PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { HttpError } from '../http/errors.ts'
import type { Requests } from '../requests/types.ts'
import type { IntegrationStore } from './store.ts'
import type { Integration, IntegrationOutcome, IntegrationRequest } from './types.ts'

/** The series of a key without a time repeats with this period. It leaves room within the longest life of a batch. */
const PERIOD_MS = 240_000
/** The series of a dated key begins within this time after the key's own expiry. */
const SPREAD_MS = 10_000
/** The expiries of a dated key, and those of any other in each period. */
const PROBES = 24
const ID_BYTES = 8
/** Set in the first byte of a key's id if the key has no time. Only such keys need to be remembered. */
const UNDATED = 0x80
const ATTEMPTS = 2 * PROBES
const REMEMBERED = 65_536

/** Knows the keys without a time that the ledgers of the last hour have taken. */
export interface KeyMemory {
  /** Returns the expiry of the key's batch in the ledgers from `sinceMs` to `timeMs`. Rejects with an HttpError. */
  find(name: string, sinceMs: number): Promise<{ expiryMs: number | undefined; timeMs: number }>
}

/** Says what a `KeyMemory` must learn from the ledgers: the name and the expiry of each key without a time. */
export function keysOf(store: Pick<IntegrationStore, 'list'>) {
  const isOwn = (user: PublicKey): boolean => store.list().some(({ publicKey }) => publicKey === user)
  return {
    in: ({ inputs }: Ledger) =>
      inputs.flatMap((input): [string, number][] => {
        if (input.kind !== 'batch' || input.batch.claim === undefined) return []
        const { nonce, expiryMs } = input.batch
        const isUndated = expiryMs % 2 === 1 && Number.parseInt(nonce.slice(0, 2), 16) >= UNDATED
        return isUndated && isOwn(input.user) ? [[nameOf(input.user, nonce), expiryMs]] : []
      }),
    // A node that has just joined may lack the last hour, and its new integration should not wait for that to pass.
    sinceMs: () => Math.min(...store.list().map(({ addedMs }) => addedMs))
  }
}

const nameOf = (user: PublicKey, nonce: string): string => `${user} ${nonce.slice(0, 2 * ID_BYTES)}`

/** What follows from an integration and an idempotency key. */
class Series {
  private readonly datedMs: number | null
  readonly id: Buffer
  readonly name: string
  readonly #offsetMs: number
  readonly #strideMs: number

  /** @param datedMs the expiry of a dated key, which is a whole second */
  constructor(signer: Signer, text: string, datedMs: number | null) {
    this.datedMs = datedMs
    // Derived from the secret key, so that a ledger reveals nothing of the caller's own key.
    const hash = Buffer.from(signer.derive('hp-p2p/integration-key/1', Buffer.from(text.replace(/\.line$/, ''))))
    this.id = hash.subarray(0, ID_BYTES)
    this.id.writeUInt8((hash.readUInt8(0) & ~UNDATED) | (datedMs === null ? UNDATED : 0))
    this.name = nameOf(signer.publicKey, toHex(this.id))
    // All expiries are odd. The even ones are left to the replies of webhooks.
    this.#offsetMs = 1 + 2 * (hash.readUInt32BE(8) % ((datedMs === null ? PERIOD_MS : SPREAD_MS) / 2))
    this.#strideMs = 2 + 2 * (hash.readUInt8(12) % 8)
  }

  /** Returns the first expiry that is later than this time. A dated key may have none left. */
  after(timeMs: number): number | undefined {
    const period = Math.floor(timeMs / PERIOD_MS)
    const starts = this.datedMs === null ? [-1, 0, 1].map((step) => (period + step) * PERIOD_MS) : [this.datedMs]
    for (const startMs of starts) {
      const firstMs = startMs + this.#offsetMs
      const probe = Math.max(0, Math.floor((timeMs - firstMs) / this.#strideMs) + 1)
      if (probe < PROBES) return firstMs + probe * this.#strideMs
    }
    return undefined
  }
}

export class IntegrationRequests {
  private readonly networkId: Hash
  private readonly requests: Requests
  private readonly memory: KeyMemory
  readonly #signers = new WeakMap<Integration, Signer>()
  /** The key that is known to have taken a user's expiry. That spares most collisions their attempt. */
  readonly #owners = new BoundedMap<string, string>(REMEMBERED)

  constructor(networkId: Hash, requests: Requests, memory: KeyMemory) {
    this.networkId = networkId
    this.requests = requests
    this.memory = memory
  }

  /** Runs a message as the integration's user, at most once for each key. Rejects with an HttpError. */
  async send(integration: Integration, request: IntegrationRequest): Promise<IntegrationOutcome> {
    const { message, isRaw, key, fingerprint = message, wantsReceipts = false, origin, signal } = request
    const signer = this.#signerOf(integration)
    const user = signer.publicKey
    const series = new Series(signer, key.text, key.expiryMs)
    const hash = signer.derive(`hp-p2p/integration-request/1 ${series.name} ${Number(isRaw)}`, fingerprint)
    const nonce = Buffer.concat([series.id, hash.subarray(0, ID_BYTES)])
    const batch = { networkId: this.networkId, nonce, isRaw, isIdempotent: true, messages: [message] }
    /** Ledgers have settled that the request has run with no expiry up to this one. */
    let passedMs = 0
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const known = key.expiryMs === null ? await this.memory.find(series.name, key.sinceMs ?? 0) : undefined
      const expiryMs = known?.expiryMs ?? series.after(Math.max(passedMs, known?.timeMs ?? 0))
      if (expiryMs === undefined) break
      const slot = `${user} ${expiryMs}`
      passedMs = expiryMs
      if ((this.#owners.get(slot) ?? series.name) !== series.name) continue
      const content = encodeRequestBatch({ ...batch, expiryMs })
      const signed = { user, content, signature: signer.sign(content) }
      const outcome = await this.requests.submit({ ...signed, isVerified: true, wantsReceipts, origin, signal })
      const ran = outcome.status === 'refused' ? outcome.nonceThatRan : undefined
      if (ran !== undefined && nameOf(user, ran) !== series.name) {
        this.#owners.set(slot, nameOf(user, ran))
        continue
      }
      if (outcome.status === 'answered') this.#owners.set(slot, series.name)
      if (known === undefined || outcome.status !== 'not_executed' || outcome.code !== 'expired')
        return { ...signed, ...outcome }
    }
    throw new HttpError(
      503,
      'busy',
      'no ledger has taken the request: send it again, with a new key if this persists',
      {
        retryAfterMs: 1000
      }
    )
  }

  /** True if a ledger has taken a request with this key, which has no time. Rejects with an HttpError. */
  async hasTaken(integration: Integration, text: string, sinceMs = 0): Promise<boolean> {
    const { name } = new Series(this.#signerOf(integration), text, null)
    return (await this.memory.find(name, sinceMs)).expiryMs !== undefined
  }

  #signerOf(integration: Integration): Signer {
    return this.#signers.getOrInsertComputed(integration, () => new Signer(Buffer.from(integration.seed, 'hex')))
  }
}
