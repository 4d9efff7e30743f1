/**
 * Knows which peers are trusted: the current validators (the UNL), and the peers that the operator configured. Trusted
 * peers always get a connection slot, are redialled for ever, and do not share the budgets of strangers. A "transport"
 * is a multiaddr without its final /p2p part.
 */

import type { PublicKey } from '../base/model/index.ts'
import { SetMap } from '../base/util/collections/index.ts'
import type { LocalNode } from './types.ts'

/** The validators and the configured peers, by public key. */
export class Members {
  readonly #node: Pick<LocalNode, 'validators'>
  readonly #configured = new SetMap<PublicKey, string>()
  #unl: PublicKey[] | null = null
  /** By performance.now(). */
  #shutUntilMs = 0

  constructor(node: Pick<LocalNode, 'validators'>) {
    this.#node = node
  }

  validators(): PublicKey[] {
    return this.#unl ?? this.#node.validators()
  }

  setValidators(unl: readonly PublicKey[]): void {
    this.#unl = [...unl]
  }

  isValidator(peer: PublicKey): boolean {
    return this.validators().includes(peer)
  }

  isTrusted(peer: PublicKey): boolean {
    return this.isValidator(peer) || this.isConfigured(peer)
  }

  /** For this long, only trusted peers may connect. */
  shutOutOthers(ms: number): void {
    this.#shutUntilMs = performance.now() + ms
  }

  get areOthersShutOut(): boolean {
    return performance.now() < this.#shutUntilMs
  }

  isShutOut(peer: PublicKey): boolean {
    return this.areOthersShutOut && !this.isTrusted(peer)
  }

  trusted(): PublicKey[] {
    return [...this.validators(), ...this.#configured.keys()]
  }

  isConfigured(peer: PublicKey): boolean {
    return this.#configured.has(peer)
  }

  /** Transports that the operator gave for the peer. */
  configuredAddresses(peer: PublicKey): string[] {
    return [...(this.#configured.get(peer) ?? [])]
  }

  /** Records that a configured address belongs to this key, which makes the peer trusted. */
  bindConfigured(key: PublicKey, transport: string): void {
    this.#configured.add(key, transport)
  }

  /** Returns false if the address was not bound to this key. */
  unbindConfigured(key: PublicKey, transport: string): boolean {
    return this.#configured.remove(key, transport)
  }
}
