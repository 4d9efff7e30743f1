import { connect, type Socket } from 'node:net'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { HOST } from '../../helpers/ports.ts'
import type { Shape } from '../engine/target.ts'
import { overSocket, type Pipe } from './pipe.ts'
import type { PortName, Subject } from './subject.ts'

/** A valid message. Its body is mutated by its shape, and then framed, so that the parser behind the frame is reached. */
export interface Message {
  body: Uint8Array
  shape: Shape
  /** Called once, and in the order of the messages, since it may encrypt. */
  frame(body: Uint8Array): Uint8Array
}

export function message(body: Uint8Array | string, shape: Shape, frame: Message['frame'] = (bytes) => bytes): Message {
  return { body: Buffer.from(body), shape, frame }
}

/** What an honest caller would send at one layer. */
export interface Talk {
  pipe: Pipe
  messages: Message[]
}

export interface Layer {
  name: string
  /** The node answers the honest talk with this text, or with anything if it is empty. Left out where it may be silent. */
  answer?: string
  /** Passes the layers below honestly. */
  open(caller: Caller): Promise<Talk>
}

/** One connection to the node, with a key and an address of its own, so that no ban or rate of another one hides a fault. */
export class Caller {
  readonly subject: Subject
  readonly number: number
  readonly keys = createKeyPair()
  socket: Socket | undefined

  /** @param number chooses the address on the loopback */
  constructor(subject: Subject, number: number) {
    this.subject = subject
    this.number = number
  }

  dial(port: PortName | 'admin socket'): Promise<Pipe> {
    const { subject, number } = this
    const localAddress = `127.1.${Math.floor(number / 250) % 250}.${1 + (number % 250)}`
    const place =
      port === 'admin socket' ? { path: subject.adminSocket } : { host: HOST, port: subject.ports[port], localAddress }
    this.socket = connect({ ...place, noDelay: true, allowHalfOpen: true })
    return overSocket(this.socket)
  }
}
