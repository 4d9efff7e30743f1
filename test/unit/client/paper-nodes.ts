/** Real user ports in front of a network on paper, in which each new batch gets a ledger of its own. */
import { onTestFinished } from 'vitest'
import { openBatch } from '../../../src/base/codec/index.ts'
import { answerHashes } from '../../../src/base/codec/receipts/answers-record.ts'
import { decodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { verifySignature } from '../../../src/base/crypto/index.ts'
import type { TimeProof } from '../../../src/base/model/no-effect-proof.ts'
import { type ClientOptions, HotPocketClient } from '../../../src/client/node.ts'
import { createPrototypeProtocol, RequestCalls, type RequestTerms, TimeCalls } from '../../../src/users/index.ts'
import { LedgerProofs } from '../../../src/users/requests/service/ledger-proofs.ts'
import { pathsOf } from '../../../src/users/requests/service/request-service.ts'
import type { Answered, Outcome, Submission } from '../../../src/users/requests/types.ts'
import { FormCalls } from '../../../src/users/websocket/form-calls.ts'
import { startServer, type TestServer } from '../users/helpers.ts'
import { PaperNetwork, type Ran, shout } from '../users/requests/rig.ts'

export type Carry = (submission: Submission) => Outcome | Promise<Outcome>

export const silence = (): Promise<never> => new Promise(() => {})
export const BUSY: Outcome = { status: 'refused', code: 'busy', reason: 'it is full' }

export const textsOf = ({ content }: Submission): string[] =>
  decodeRequestBatch(content).messages.map((message) => Buffer.from(message).toString())

export class PaperNodes {
  readonly network: PaperNetwork
  private readonly contract
  /** The messages of each batch that has run. */
  readonly executed: string[][] = []
  readonly #ran = new Map<string, Ran>()

  constructor(network = new PaperNetwork(), contract = shout) {
    this.network = network
    this.contract = contract
  }

  /** What an honest node does. */
  readonly run = async (submission: Submission): Promise<Answered> => {
    const { user, content, signature, wantsReceipts } = submission
    if (!verifySignature(user, content, signature)) throw new Error('the signature is false')
    const input = openBatch(user, content, signature)
    if (!this.#ran.has(input.id)) {
      this.#ran.set(input.id, this.network.run([input], {}, this.contract))
      this.network.close()
      this.executed.push(textsOf(submission))
    }
    const { ledger, answers } = this.#ran.get(input.id)!
    const place = answers.batches.get(input.id)!
    const answered: Answered = { status: 'answered', seq: ledger.header.seq, answers: answers.answersOf(place) }
    if (!wantsReceipts) return answered
    const paths = pathsOf(answers, place, answerHashes.secret(Buffer.from(user, 'hex'), content))
    return { ...answered, proof: { ledger: await new LedgerProofs(this.network).prove(answers), paths } }
  }

  async start(
    carry: Carry = this.run,
    terms: Partial<RequestTerms> & { messagesPerMinute?: number } = {},
    proveTime?: () => Promise<TimeProof | null>
  ): Promise<TestServer & { got: Submission[] }> {
    const got: Submission[] = []
    const submit = async (submission: Submission) => {
      got.push(submission)
      return carry(submission)
    }
    const limits = { messageBytes: 65_536, messagesPerMinute: terms.messagesPerMinute ?? 100_000 }
    const usual = { networkId: this.network.id, signedOnly: false, inputBytes: 65_536, ...limits }
    const calls = new RequestCalls({ submit }, () => ({ ...usual, fits: () => 1024, timeMs: Date.now(), ...terms }))
    const form = new FormCalls(async () => ({ frames: true, lineEnds: false }))
    const services = proveTime === undefined ? [calls, form] : [calls, form, new TimeCalls(proveTime)]
    const node = await startServer({ limits, protocol: createPrototypeProtocol(undefined, services) })
    onTestFinished(() => node.server.stop())
    return { ...node, got }
  }
}

export async function connect(nodes: { url: string }[], options: ClientOptions = {}): Promise<HotPocketClient> {
  const urls = nodes.map(({ url }) => url)
  const client = await HotPocketClient.connect(urls, { minDelayMs: 1, patienceMs: 600_000, ...options })
  onTestFinished(() => client.close())
  return client
}
