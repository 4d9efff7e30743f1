import type { PublicKey } from '../../base/model/index.js'
import type { ProtocolLink } from '../server/user-protocol.js'
import type { Channel } from './types.js'
import type { Codec, Message } from './values.js'

/** An authenticated connection. */
export interface Recipient {
  readonly user: PublicKey
  readonly codec: Codec
  readonly link: Pick<ProtocolLink, 'send'>
}

/**
 * The registry through which the node sends outputs and events to HotPocket 0.6 clients. It indexes the connections on
 * `hpport` by user and by subscribed channel. The server's connection limits bound its size.
 */
export class Audience {
  readonly #byUser = new Map<PublicKey, Set<Recipient>>()
  readonly #byChannel: Record<Channel, Set<Recipient>> = {
    ledger_event: new Set(),
    unl_change: new Set(),
    health_event: new Set()
  }
  readonly #onFirstUser: () => void

  constructor(onFirstUser: () => void) {
    this.#onFirstUser = onFirstUser
  }

  get isEmpty(): boolean {
    return this.#byUser.size === 0
  }

  has(user: PublicKey): boolean {
    return this.#byUser.has(user)
  }

  add(recipient: Recipient): void {
    const wasEmpty = this.isEmpty
    this.#byUser.set(recipient.user, (this.#byUser.get(recipient.user) ?? new Set<Recipient>()).add(recipient))
    if (wasEmpty) this.#onFirstUser()
  }

  remove(recipient: Recipient): void {
    const own = this.#byUser.get(recipient.user)
    own?.delete(recipient)
    if (own?.size === 0) this.#byUser.delete(recipient.user)
    for (const subscribers of Object.values(this.#byChannel)) subscribers.delete(recipient)
  }

  subscribe(recipient: Recipient, channel: Channel, enabled: boolean): void {
    if (enabled) this.#byChannel[channel].add(recipient)
    else this.#byChannel[channel].delete(recipient)
  }

  send(user: PublicKey, message: Message): void {
    sendToAll(this.#byUser.get(user) ?? [], message)
  }

  /** Sends an event, which is built only if it has subscribers. */
  publish(channel: Channel, build: () => Message): void {
    const subscribers = this.#byChannel[channel]
    if (subscribers.size > 0) sendToAll(subscribers, { type: channel, ...build() })
  }
}

/** Encodes the message once for each codec. */
function sendToAll(recipients: Iterable<Recipient>, message: Message): void {
  const encoded = new Map<Codec, Uint8Array>()
  for (const { codec, link } of recipients) {
    const bytes = encoded.get(codec) ?? codec.encode(message)
    encoded.set(codec, bytes)
    link.send(bytes, true)
  }
}
