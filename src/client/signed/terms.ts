/**
 * A node's terms for signed requests, as it announces them in the notice `calls` after the handshake: its network, its
 * time, and the largest batch that it accepts. The client needs them to build a batch.
 */
import { REQUEST_BATCH } from '../../base/codec/request-batch.ts'
import { bareIdOf } from '../../base/model/network-id.ts'
import type { Calls } from '../calls/calls.ts'
import { HotPocketClientError } from '../errors.ts'
import type { Notice } from '../messages.ts'

const NETWORK_ID = /^[0-9a-f]{64}$/

const isWhole = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0

/** The terms of one connection. They are the node's own claims, and nothing proves them. */
export class Terms {
  static readonly #known = new WeakMap<Calls, Terms | null>()
  readonly network: string
  readonly signedOnly: boolean
  readonly batchBytes: number
  readonly batchMessages: number
  /** How many requests the node last advised to sign together. */
  fits: number = REQUEST_BATCH.messages
  #heard = { nodeMs: 0, wallMs: 0, steadyMs: 0 }

  private constructor({ network, timeMs, signedOnly, batchBytes, batchMessages, fits }: Notice) {
    this.network = network as string
    this.signedOnly = signedOnly === true
    this.batchBytes = batchBytes as number
    this.batchMessages = Math.max(1, Math.min(batchMessages as number, REQUEST_BATCH.messages))
    this.hearTime(timeMs)
    this.hearFits(fits)
  }

  /** Null for a node that knows no signed requests. The first call must follow the node's notice immediately. */
  static of(calls: Calls): Terms | null {
    if (!Terms.#known.has(calls)) Terms.#known.set(calls, Terms.#read(calls))
    return Terms.#known.get(calls) ?? null
  }

  static #read(calls: Calls): Terms | null {
    const { offer } = calls
    if (offer === null || !calls.serves('request')) return null
    const isSound = isNetworkId(offer.network) && [offer.timeMs, offer.batchBytes, offer.batchMessages].every(isWhole)
    return isSound ? new Terms(offer) : null
  }

  /** The node's time now. */
  get nodeMs(): number {
    const { nodeMs, wallMs, steadyMs } = this.#heard
    // The monotonic clock stands still while the machine sleeps, and the wall clock may be set back.
    return Math.floor(nodeMs + Math.max(Date.now() - wallMs, performance.now() - steadyMs))
  }

  hearFits(fits: unknown): void {
    if (isWhole(fits)) this.fits = Math.max(1, fits)
  }

  hearTime(nodeMs: unknown): void {
    if (isWhole(nodeMs)) this.#heard = { nodeMs, wallMs: Date.now(), steadyMs: performance.now() }
  }
}

const isNetworkId = (value: unknown): value is string => typeof value === 'string' && NETWORK_ID.test(value)

/** Throws unless the node says that it belongs to this network. Only a receipt proves that it does. */
export function checkNetwork(offer: Notice, network: string, url: string): void {
  if (!isNetworkId(offer.network)) throw cannotSign(url)
  if (offer.network === bareIdOf(network)) return
  const message = `${url} is a node of the network ${offer.network}, not of ${bareIdOf(network)}: check the address and the id`
  throw new HotPocketClientError('wrong_network', message, { url })
}

export function cannotSign(url: string): HotPocketClientError {
  const message = `${url} takes no signed requests: use the pubport of a current node`
  return new HotPocketClientError('unsupported', message, { url })
}
