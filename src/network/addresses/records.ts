import { type Datastore, Key } from 'interface-datastore'
import type { Logger } from 'pino'
import * as v from 'valibot'
import type { PublicKey } from '../../base/model/index.ts'
import { Mutex } from '../../base/util/mutex.ts'

/**
 * Stores one JSON record for each peer under a key prefix of the on-disk peer store. The address book and the bans use
 * it. Writes run in order in the background, and a failure is only logged, because the node can do without them.
 */
export class PeerRecords {
  readonly #store: Datastore
  readonly #prefix: string
  readonly #log: Logger
  readonly #writing = new Mutex()

  constructor(store: Datastore, prefix: string, log: Logger) {
    this.#store = store
    this.#prefix = prefix
    this.#log = log
  }

  /** Records that do not match the schema are deleted. */
  async *read<T>(schema: v.GenericSchema<unknown, T>): AsyncGenerator<[PublicKey, T]> {
    for await (const { key, value } of this.#store.query({ prefix: this.#prefix })) {
      const peer = key.toString().slice(this.#prefix.length)
      try {
        if (!/^[0-9a-f]{64}$/.test(peer)) throw new Error('its key is not a public key')
        yield [peer, v.parse(schema, JSON.parse(Buffer.from(value).toString()))]
      } catch (error) {
        this.#log.warn({ err: error, entry: key.toString() }, 'an entry of the peer store is not readable; dropped')
        this.delete(peer)
      }
    }
  }

  put(peer: PublicKey, record: object): void {
    this.#write(() => this.#store.put(new Key(this.#prefix + peer), Buffer.from(JSON.stringify(record))))
  }

  delete(peer: PublicKey): void {
    this.#write(() => this.#store.delete(new Key(this.#prefix + peer)))
  }

  flush(): Promise<void> {
    return this.#writing.settled()
  }

  #write(work: () => unknown): void {
    this.#writing
      .run(work)
      .catch((error: unknown) => this.#log.warn({ err: error }, 'the peer store could not be written'))
  }
}
