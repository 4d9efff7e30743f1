// `npm run generate` makes this file from protocols/network.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface AcceptedRecovery {
  hash: Uint8Array
  seq: number
}

export const AcceptedRecovery = new MessageType<AcceptedRecovery>(() => ({ hash: NO_BYTES, seq: 0 }), [
  [1, 'hash', 'bytes'],
  [2, 'seq', 'uint64']
])

export interface Hello {
  protocolVersion: number
  agent: string
  networkId: Uint8Array
  contractId: string
  unlHash: Uint8Array
  configHash: Uint8Array
  genesisStateRoot: Uint8Array
  threshold: number
  roundtimeMs: number
  minRoundtimeMs: number
  limitsHash: Uint8Array
  role: number
  publicKey: Uint8Array
  addresses: string[]
  seq: number
  lcl: Uint8Array
  timeMs: number
  instance: Uint8Array
  alone: boolean
  relay: boolean
  observed: string
  newestVersion: number
  nonVotingReasons: number
  recoveries: AcceptedRecovery[]
  fullHistory?: boolean
  historyMs?: number
  name: string
}

export const Hello = new MessageType<Hello>(() => ({ protocolVersion: 0, agent: '', networkId: NO_BYTES, contractId: '', unlHash: NO_BYTES, configHash: NO_BYTES, genesisStateRoot: NO_BYTES, threshold: 0, roundtimeMs: 0, minRoundtimeMs: 0, limitsHash: NO_BYTES, role: 0, publicKey: NO_BYTES, addresses: [], seq: 0, lcl: NO_BYTES, timeMs: 0, instance: NO_BYTES, alone: false, relay: false, observed: '', newestVersion: 0, nonVotingReasons: 0, recoveries: [], name: '' }), [
  [1, 'protocolVersion', 'uint32'],
  [2, 'agent', 'string'],
  [3, 'networkId', 'bytes'],
  [4, 'contractId', 'string'],
  [5, 'unlHash', 'bytes'],
  [6, 'configHash', 'bytes'],
  [7, 'genesisStateRoot', 'bytes'],
  [8, 'threshold', 'uint32'],
  [9, 'roundtimeMs', 'uint32'],
  [10, 'minRoundtimeMs', 'uint32'],
  [11, 'limitsHash', 'bytes'],
  [12, 'role', 'uint32'],
  [13, 'publicKey', 'bytes'],
  [14, 'addresses', 'string', 'repeated'],
  [15, 'seq', 'uint64'],
  [16, 'lcl', 'bytes'],
  [17, 'timeMs', 'uint64'],
  [18, 'instance', 'bytes'],
  [19, 'alone', 'bool'],
  [20, 'relay', 'bool'],
  [21, 'observed', 'string'],
  [22, 'newestVersion', 'uint32'],
  [23, 'nonVotingReasons', 'uint32'],
  [24, 'recoveries', AcceptedRecovery, 'repeated'],
  [25, 'fullHistory', 'bool', 'optional'],
  [26, 'historyMs', 'uint64', 'optional'],
  [27, 'name', 'string']
])

export interface Verdict {
  accepted: boolean
  code: string
  reason: string
}

export const Verdict = new MessageType<Verdict>(() => ({ accepted: false, code: '', reason: '' }), [
  [1, 'accepted', 'bool'],
  [2, 'code', 'string'],
  [3, 'reason', 'string']
])

export interface Goodbye {
  code: string
  reason: string
}

export const Goodbye = new MessageType<Goodbye>(() => ({ code: '', reason: '' }), [
  [1, 'code', 'string'],
  [2, 'reason', 'string']
])

export interface Failure {
  code: string
  message: string
}

export const Failure = new MessageType<Failure>(() => ({ code: '', message: '' }), [
  [1, 'code', 'string'],
  [2, 'message', 'string']
])

export interface PeerAddresses {
  publicKey: Uint8Array
  addresses: string[]
}

export const PeerAddresses = new MessageType<PeerAddresses>(() => ({ publicKey: NO_BYTES, addresses: [] }), [
  [1, 'publicKey', 'bytes'],
  [2, 'addresses', 'string', 'repeated']
])

export interface PeerList {
  peers: PeerAddresses[]
}

export const PeerList = new MessageType<PeerList>(() => ({ peers: [] }), [
  [1, 'peers', PeerAddresses, 'repeated']
])

export interface RelayUse {
  relay: Uint8Array
  carries: Uint8Array[]
  isUsable: boolean
}

export const RelayUse = new MessageType<RelayUse>(() => ({ relay: NO_BYTES, carries: [], isUsable: false }), [
  [1, 'relay', 'bytes'],
  [2, 'carries', 'bytes', 'repeated'],
  [3, 'isUsable', 'bool']
])

export interface Status {
  seq: number
  lcl: Uint8Array
  role: number
  agent: string
  addresses: string[]
  relay: boolean
  unreached: Uint8Array[]
  nonVotingReasons: number
  fullHistory?: boolean
  timeMs?: number
  tellsRelays: boolean
  relays: RelayUse[]
  lacksWorld: boolean
}

export const Status = new MessageType<Status>(() => ({ seq: 0, lcl: NO_BYTES, role: 0, agent: '', addresses: [], relay: false, unreached: [], nonVotingReasons: 0, tellsRelays: false, relays: [], lacksWorld: false }), [
  [1, 'seq', 'uint64'],
  [2, 'lcl', 'bytes'],
  [3, 'role', 'uint32'],
  [4, 'agent', 'string'],
  [5, 'addresses', 'string', 'repeated'],
  [6, 'relay', 'bool'],
  [7, 'unreached', 'bytes', 'repeated'],
  [8, 'nonVotingReasons', 'uint32'],
  [9, 'fullHistory', 'bool', 'optional'],
  [10, 'timeMs', 'uint64', 'optional'],
  [11, 'tellsRelays', 'bool'],
  [12, 'relays', RelayUse, 'repeated'],
  [13, 'lacksWorld', 'bool']
])

export interface DialBack {
  addresses: string[]
}

export const DialBack = new MessageType<DialBack>(() => ({ addresses: [] }), [
  [1, 'addresses', 'string', 'repeated']
])

export interface DialBackResult {
  reached: boolean[]
}

export const DialBackResult = new MessageType<DialBackResult>(() => ({ reached: [] }), [
  [1, 'reached', 'bool', 'repeated']
])
