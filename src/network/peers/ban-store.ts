import type { Datastore } from 'interface-datastore'
import type { Logger } from 'pino'
import * as v from 'valibot'
import type { PublicKey } from '../../base/model/index.ts'
import { PeerRecords } from '../addresses/records.ts'
import type { PeerScores } from '../scores.ts'

const PREFIX = '/hp/bans/'
const Stored = v.object({
  reason: v.pipe(v.string(), v.maxLength(256)),
  untilMs: v.number(),
  /** Earlier releases did not store this field. */
  durationMs: v.optional(v.number(), Number.POSITIVE_INFINITY)
})

/** Keeps the operator's bans across restarts. Automatic bans are short and are not stored. */
export class BanStore {
  readonly #records: PeerRecords
  readonly #scores: PeerScores

  constructor(store: Datastore, scores: PeerScores, log: Logger) {
    this.#records = new PeerRecords(store, PREFIX, log)
    this.#scores = scores
  }

  async load(): Promise<void> {
    for await (const [peer, { reason, untilMs, durationMs }] of this.#records.read(Stored)) {
      // A machine without a hardware clock may boot with a time in the past, which must not lengthen the ban.
      const leftMs = Math.min(untilMs - Date.now(), durationMs)
      if (leftMs > 0) this.#scores.ban(peer, leftMs, reason)
      else this.remove(peer)
    }
  }

  add(peer: PublicKey, durationMs: number, reason: string): void {
    this.#records.put(peer, { reason, untilMs: Date.now() + durationMs, durationMs })
  }

  remove(peer: PublicKey): void {
    this.#records.delete(peer)
  }

  /** Waits for what is being written. */
  async close(): Promise<void> {
    await this.#records.flush()
  }
}
