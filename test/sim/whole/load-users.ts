import { encodeRequestBatch, openBatch } from '../../../src/base/codec/index.ts'
import type { PublicKey } from '../../../src/base/model/index.ts'
import type { Outcome, Submission } from '../../../src/users/requests/types.ts'
import type { Random } from '../random.ts'
import type { Load } from './load-profile.ts'
import { keyPairOf, SimSigner } from './quick-keys.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'

/** Just under the longest life of a request, because the clocks differ. */
const LIFE_MS = 290_000
/** The other keys of the simulator lie below this number. */
const FIRST_KEY = 1000
const RESEND_MS = 1000

export interface LoadRequest {
  id: string
  text: string
  /** What it costs, unless it hangs. */
  ms: number
  sentMs: number
  /** Null while the request is open. */
  end: { atMs: number; as: 'answered' | 'shed' | 'failed'; words: string } | null
}

export interface Manner {
  hangs?: boolean
  /** Its user does not send it again after `busy`. */
  givesUp?: boolean
}

/** Users at many addresses. Each sends one signed request, and repeats it as the manual advises until it has an outcome. */
export class LoadUsers {
  readonly requests: LoadRequest[] = []
  readonly #stage: Stage
  readonly #random: Random
  readonly #load: Load
  readonly keys = new Set<PublicKey>()
  #networkId = ''
  /** The requests that wait at a node, with the function that sends each again. */
  readonly #waiting = new Map<() => void, WholeNode>()

  constructor(stage: Stage, random: Random, load: Load) {
    this.#stage = stage
    this.#random = random
    this.#load = load
  }

  send(ms: number, { hangs = false, givesUp = false }: Manner = {}): void {
    const { clock, checks } = this.#stage
    const number = this.requests.length
    const to = this.#entranceOf(number)
    this.#networkId ||= to.node?.networkId ?? ''
    // A user's requests wait for each other, so no honest one shares its key with one that hangs.
    const key = hangs ? this.#load.keys + number : number % this.#load.keys
    const signer = new SimSigner(keyPairOf(FIRST_KEY + key))
    const text = hangs ? `hang #${number};` : `work ${ms} #${number};`
    const nonce = Buffer.alloc(16)
    nonce.writeUInt32BE(number, 12)
    const content = encodeRequestBatch({
      networkId: this.#networkId,
      expiryMs: Math.floor(to.machine.wallMs) + LIFE_MS,
      nonce,
      isRaw: true,
      messages: [Buffer.from(text)]
    })
    const [user, signature] = [signer.publicKey, signer.sign(content)]
    const request: LoadRequest = {
      id: openBatch(user, content, signature).id,
      text,
      ms,
      sentMs: clock.nowMs,
      end: null
    }
    checks.inputSent(request.id, user)
    this.requests.push(request)
    this.keys.add(user)
    const origin = `10.0.${key >> 8}.${key & 255}`
    const { signal } = new AbortController()
    this.#submit(to, request, { user, content, signature, origin, signal, wantsReceipts: false }, givesUp)
  }

  /** The users who wait at this node have lost their connections. */
  onCrashed(node: WholeNode): void {
    for (const [resend, at] of this.#waiting) {
      if (at !== node) continue
      this.#waiting.delete(resend)
      this.#stage.clock.schedule(RESEND_MS, resend)
    }
  }

  #entranceOf(number: number): WholeNode {
    const { nodes, profile } = this.#stage
    const { entrance, keys } = this.#load
    const index = { validators: (number % keys) % profile.n, validator: 0, observer: profile.n }[entrance]
    return nodes[index] as WholeNode
  }

  #submit(to: WholeNode, request: LoadRequest, submission: Submission, givesUp: boolean): void {
    const { clock, marks } = this.#stage
    const resend = (): void => this.#submit(to, request, submission, givesUp)
    const { node } = to
    if (node === null) return void clock.schedule(RESEND_MS, resend)
    const hear = (outcome: Outcome): void => {
      if (!this.#waiting.delete(resend)) return
      const retryAfterMs = outcome.status === 'refused' ? outcome.retryAfterMs : undefined
      if (retryAfterMs !== undefined) marks.add('request refused for overload')
      if (retryAfterMs !== undefined && givesUp) request.end = { atMs: clock.nowMs, as: 'shed', words: 'busy' }
      else if (isTransient(outcome))
        clock.schedule((retryAfterMs ?? RESEND_MS) * (0.5 + this.#random.fraction()), resend)
      else {
        const words = wordsOf(outcome)
        const isAnswered = outcome.status === 'answered' && words.includes(request.text)
        request.end = { atMs: clock.nowMs, as: isAnswered ? 'answered' : 'failed', words }
      }
    }
    this.#waiting.set(resend, to)
    to.run(() => void node.requests.submit(submission).then(hear))
  }
}

function isTransient(outcome: Outcome): boolean {
  return outcome.status === 'refused' && (outcome.code === 'busy' || outcome.code === 'catching_up')
}

function wordsOf(outcome: Outcome): string {
  if (outcome.status !== 'answered') return `${outcome.code}: ${outcome.reason}`
  return Buffer.from(outcome.answers[0]?.payload ?? []).toString()
}
