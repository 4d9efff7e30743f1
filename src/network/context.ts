/**
 * The dependencies that all components of the network layer share: the options with their defaults, the limits, the
 * log, the event emitter, the set of trusted peers, the gate for dials, and the background tasks.
 */

import type { Logger } from 'pino'
import type { PublicKey } from '../base/model/index.ts'
import { Emitter } from '../base/util/collections/index.ts'
import { openFilesMax } from '../base/util/rates/open-files.ts'
import { DialGate } from './addresses/address-rules.ts'
import { DEFAULT_LIMITS, DEFAULT_REACH, fitToOpenFiles, type NetworkLimits } from './limits.ts'
import { Members } from './members.ts'
import { Tasks } from './tasks.ts'
import type { NetworkEvents, NetworkOptions } from './types.ts'

const DEFAULT_OPTIONS = {
  announce: [],
  restrict: false,
  observers: [],
  ...DEFAULT_REACH,
  relays: [],
  upnp: 'off',
  mdns: false,
  webrtc: false,
  stun: []
} satisfies Partial<NetworkOptions>

/** Events that are internal to the network layer. */
export interface InternalEvents {
  /** This node's addresses, or its offer to be a relay, have changed. */
  'self:addresses': null
  'self:port-mappings': null
  /** The peer has sent its newest ledger on its gossip stream, as an encoded `Status`. */
  'peer:tip': { publicKey: PublicKey; tip: Uint8Array }
  /** mDNS has found a node of this network. */
  'peer:discovered': { publicKey: PublicKey; addresses: string[] }
}

/** The base of every component's constructor argument. */
export interface Context {
  self: PublicKey
  options: NetworkOptions & Required<Pick<NetworkOptions, keyof typeof DEFAULT_OPTIONS>>
  limits: NetworkLimits
  log: Logger
  events: Emitter<NetworkEvents & InternalEvents>
  members: Members
  dialGate: DialGate
  tasks: Tasks
}

export function createContext(options: NetworkOptions): Context {
  const { log, keyPair } = options
  const unset = Object.entries(DEFAULT_OPTIONS).filter(([name]) => Reflect.get(options, name) === undefined)
  const limits = fitToOpenFiles({ ...DEFAULT_LIMITS, ...options.limits }, openFilesMax())
  const dialGate = new DialGate()
  for (const address of [options.peers ?? [], options.relays ?? []].flat()) dialGate.noteConfigured(address)
  return {
    self: keyPair.publicKey,
    // The defaults overlay the caller's object, which stays live: its functions may be replaced later.
    options: Object.assign(Object.create(options), Object.fromEntries(unset)) as Context['options'],
    limits,
    log,
    events: createEmitter(log),
    members: new Members(options.node),
    dialGate,
    tasks: new Tasks(log)
  }
}

export function createEmitter<Events extends object>(log: Logger): Emitter<Events> {
  return new Emitter((error, name) => log.error({ err: error }, `a listener of ${name} failed`))
}
