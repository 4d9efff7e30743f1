import { createRequire } from 'node:module'
import { onCleanup } from './cleanup.ts'
import { PATIENCE_MS, waitUntil } from './wait.ts'

type Fields = Record<string, unknown>

export interface Submission {
  status: string
  reason?: string
  ledgerSeqNo: number
}

export interface OutputEvent {
  ledgerSeqNo: number
  ledgerHash: unknown
  outputHash: unknown
  outputs: unknown[]
}

/** The part of hotpocket-js-client that the tests use. The package has no types. */
interface Client {
  connect(): Promise<boolean>
  close(): Promise<void>
  on<Event>(name: string | undefined, listener: (event: Event) => void): void
  subscribe(channel: string): Promise<void>
  getStatus(): Promise<Fields>
  getLcl(): Promise<{ ledgerSeqNo: number }>
  getLedgerBySeqNo(seq: number, inputs: boolean, outputs: boolean): Promise<Fields | null>
  submitContractReadRequest(content: string, id: string, timeoutMs: number): Promise<unknown>
  submitContractInput(
    input: string,
    nonce: number,
    max?: number,
    isOffset?: boolean
  ): Promise<{ submissionStatus: Promise<Submission> }>
}

interface Keys {
  publicKey: Uint8Array
}

export const HotPocket: {
  events: Record<string, string>
  generateKeys(): Promise<Keys>
  createClient(urls: string[], keys: Keys, options: Fields): Promise<Client>
  setLogLevel(level: number): void
} = createRequire(import.meta.url)('hotpocket-js-client')
HotPocket.setLogLevel(2)

let nonce = 1000

/** A user of the unmodified npm package, closed after the test. */
export class HotPocketUser {
  readonly client: Client
  readonly keys: Keys
  readonly events: OutputEvent[] = []

  private constructor(client: Client, keys: Keys) {
    this.client = client
    this.keys = keys
    client.on<OutputEvent>(HotPocket.events.contractOutput, (event) => this.events.push(event))
  }

  static async connect(url: string, options: Fields & { keys?: Keys } = {}): Promise<HotPocketUser> {
    const keys = options.keys ?? (await HotPocket.generateKeys())
    const client = await HotPocket.createClient([url], keys, { connectionTimeoutMs: PATIENCE_MS, ...options })
    onCleanup(() => client.close())
    const user = new HotPocketUser(client, keys)
    if (!(await client.connect())) throw new Error(`HotPocket's client cannot connect to ${url}`)
    return user
  }

  /** An input with the default lifetime can expire on a starved machine, and is then submitted again. */
  async submit(input: string, ownNonce = ++nonce, max?: number, isOffset?: boolean): Promise<Submission> {
    for (;;) {
      const submission = await (await this.client.submitContractInput(input, ownNonce, max, isOffset)).submissionStatus
      if (max !== undefined || submission.reason !== 'max_ledger_expired') return submission
    }
  }

  async send(input: string): Promise<Submission> {
    const submission = await this.submit(input)
    if (submission.status !== 'accepted') throw new Error(`"${input}" was rejected: ${submission.reason}`)
    return submission
  }

  async ask(input: string): Promise<OutputEvent> {
    return await this.outputIn((await this.send(input)).ledgerSeqNo + 1)
  }

  outputIn(seq: number): Promise<OutputEvent> {
    return waitUntil(`an output in ledger ${seq}`, () => this.events.find(({ ledgerSeqNo }) => ledgerSeqNo === seq))
  }

  read(content: string): Promise<unknown> {
    return this.client.submitContractReadRequest(content, `${++nonce}`, PATIENCE_MS)
  }
}
