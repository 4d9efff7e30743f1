/** Adapts a message socket to a Writable, through which the party line delivers to a `hotpocket` contract. */

import { Writable } from 'node:stream'
import type { MessageChannel } from '../party-line/message-channel.ts'

const RETRY_MS = 1

/** Sends each chunk to the contract as one packet. When the stream ends or is destroyed, the contract's read returns 0. */
export function openPacketStream(channel: MessageChannel): Writable {
  let retry: NodeJS.Timeout | undefined
  const send = (packet: Uint8Array, done: (error?: Error) => void): void => {
    let isFull: boolean
    try {
      isFull = channel.send(packet) === 'full'
    } catch (error) {
      done(error as Error)
      return
    }
    if (isFull) retry = setTimeout(send, RETRY_MS, packet, done)
    else done()
  }
  return new Writable({
    write: (packet: Uint8Array, _encoding, done) => send(packet, done),
    destroy: (error, done) => {
      clearTimeout(retry)
      channel.endSending()
      done(error)
    }
  })
}
