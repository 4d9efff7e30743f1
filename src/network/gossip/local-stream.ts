import { type Logger, StreamMessageEvent } from '@libp2p/interface'
import { AbstractStream, type SendResult } from '@libp2p/utils'
import type { Uint8ArrayList } from 'uint8arraylist'
import type { Chunk } from '../wire/chunks.ts'

/**
 * A libp2p stream whose other end is in this process. gossipsub.ts gives one to the library for each peer, in place of
 * the network stream. It buffers nothing, and passes each write on in one piece.
 */
export class LocalStream extends AbstractStream {
  readonly #onSend: (data: Chunk) => void

  constructor(protocol: string, log: Logger, onSend: (data: Chunk) => void) {
    super({ id: 'local', protocol, log })
    this.#onSend = onSend
  }

  deliver(data: Chunk): void {
    this.dispatchEvent(new StreamMessageEvent(data))
  }

  override send(data: Chunk): boolean {
    this.#onSend(data)
    return true
  }

  override sendData(data: Uint8ArrayList): SendResult {
    return { sentBytes: data.byteLength, canSendMore: this.send(data) }
  }

  // No remote side has to be told of these.
  override sendReset(): void {}
  override sendPause(): void {}
  override sendResume(): void {}
  override async sendCloseWrite(): Promise<void> {}
  override async sendCloseRead(): Promise<void> {}
}
