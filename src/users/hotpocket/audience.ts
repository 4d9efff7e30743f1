import type { PublicKey } from '../../base/model/index.ts'
import { SetMap } from '../../base/util/collections/index.ts'
import type { ProtocolLink } from '../server/user-protocol.ts'
import type { Channel } from './types.ts'
import type { Codec, Message } from './values.ts'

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
  readonly #byUser = new SetMap<PublicKey, Recipient>()
  readonly #byChannel = new SetMap<Channel, Recipient>()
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
    this.#byUser.add(recipient.user, recipient)
    if (wasEmpty) this.#onFirstUser()
  }

  remove(recipient: Recipient): void {
    this.#byUser.remove(recipient.user, recipient)
    for (const channel of this.#byChannel.keys()) this.#byChannel.remove(channel, recipient)
  }

  subscribe(recipient: Recipient, channel: Channel, enabled: boolean): void {
    if (enabled) this.#byChannel.add(channel, recipient)
    else this.#byChannel.remove(channel, recipient)
  }

  send(user: PublicKey, message: Message): void {
    sendToAll(this.#byUser.get(user) ?? [], message)
  }

  /** Sends an event, which is built only if it has subscribers. */
  publish(channel: Channel, build: () => Message): void {
    const subscribers = this.#byChannel.get(channel)
    if (subscribers !== undefined) sendToAll(subscribers, { type: channel, ...build() })
  }
}

/** Encodes the message once for each codec. */
function sendToAll(recipients: Iterable<Recipient>, message: Message): void {
  const encoded = new Map<Codec, Uint8Array>()
  for (const { codec, link } of recipients) {
    const bytes = encoded.getOrInsertComputed(codec, () => codec.encode(message))
    link.send(bytes, true)
  }
}
