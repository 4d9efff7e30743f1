import { EventEmitter, once } from 'node:events'
import { createKeyPair, type KeyPair } from '../../src/base/crypto/index.ts'
import { HotPocketClient, type Notice, wsOpener } from '../../src/client/node.ts'
import { PATIENCE_MS, waitUntil } from './wait.ts'

export interface ConnectOptions {
  reconnect?: boolean
  notices?: string[]
  /** The user's address, for a node whose `pubproxies` lists this machine. */
  from?: string | undefined
}

/** A user of the network, with everything that the nodes told them. */
export class User {
  readonly client: HotPocketClient
  readonly keyPair: KeyPair
  /** Supplies further details for the error of a failed wait. */
  private readonly context: () => Promise<string>
  readonly outputs: Uint8Array[] = []
  readonly notices: Notice[] = []
  /** Reasons of connections that ended. */
  readonly closes: string[] = []
  readonly #events = new EventEmitter()
  #text = ''

  private constructor(client: HotPocketClient, keyPair: KeyPair, context: () => Promise<string>) {
    this.client = client
    this.keyPair = keyPair
    this.context = context
    client.on('output', ({ bytes }) => {
      this.outputs.push(bytes)
      this.#text += Buffer.from(bytes).toString('latin1')
      this.#events.emit('change')
    })
    client.on('notice', (notice) => this.notices.push(notice))
    client.on('close', ({ code, reason }) => {
      this.closes.push(`${code} ${reason}`)
      this.#events.emit('change')
    })
    client.on('error', () => {})
  }

  static async connect(
    urls: string[],
    options: ConnectOptions & { keyPair?: KeyPair; context?: () => Promise<string> } = {}
  ): Promise<User> {
    const { keyPair = createKeyPair(), reconnect = false, notices = [], context = async () => '' } = options
    const socketOptions: object = options.from === undefined ? {} : { headers: { 'X-Forwarded-For': options.from } }
    const openWebSocket = wsOpener(socketOptions)
    const client = await HotPocketClient.connect(urls, { keyPair, reconnect, notices, maxDelayMs: 500, openWebSocket })
    return new User(client, keyPair, context)
  }

  get key(): string {
    return this.client.publicKey
  }
  /** All outputs joined, each byte one character. */
  get text(): string {
    return this.#text
  }

  send(input: string | Uint8Array): void {
    this.client.send(input)
  }

  /** Waits until the outputs hold `text`. */
  async waitForText(text: string, timeoutMs?: number): Promise<void> {
    await this.#waitForOutput(`output ${JSON.stringify(text)}`, () => this.#text.includes(text), timeoutMs)
  }

  async waitForNotice(kind: string, timeoutMs?: number): Promise<Notice> {
    return waitUntil(`notice ${kind}`, () => this.notices.find(({ notice }) => notice === kind), {
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      describe: () => this.describe()
    })
  }

  /** Sends a line to a contract that answers every input, and waits for the next output. */
  async ask(input: string, timeoutMs?: number): Promise<string> {
    const before = this.outputs.length
    this.send(input)
    await this.#waitForOutput(`an output for ${JSON.stringify(input)}`, () => this.outputs.length > before, timeoutMs)
    return Buffer.from(this.outputs[before] as Uint8Array).toString()
  }

  /** Resolves at the next output, or when the connection ends. */
  async waitForChange(): Promise<void> {
    await once(this.#events, 'change')
  }

  async #waitForOutput(what: string, hasCome: () => boolean, timeoutMs = PATIENCE_MS): Promise<void> {
    const signal = AbortSignal.timeout(timeoutMs)
    try {
      while (!hasCome()) await once(this.#events, 'change', { signal })
    } catch {
      throw new Error(`waited ${timeoutMs / 1000} s for: ${what}\n${await this.describe()}`)
    }
  }

  async describe(): Promise<string> {
    const last = this.#text.slice(-300)
    return `outputs end with ${JSON.stringify(last)}, notices ${JSON.stringify(this.notices.slice(-5))}, closes ${JSON.stringify(this.closes)}\n${await this.context()}`
  }

  async close(): Promise<void> {
    await this.client.close()
  }
}
