// `npm run generate` makes this file from protocols/join.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface Invitation {
  genesis: Uint8Array
  seq: number
}

export const Invitation = new MessageType<Invitation>(() => ({ genesis: NO_BYTES, seq: 0 }), [
  [1, 'genesis', 'bytes'],
  [2, 'seq', 'uint64']
])

export interface ContractFile {
  path: string
  bytes: number
  executable: boolean
  hash: Uint8Array
  link: string
}

export const ContractFile = new MessageType<ContractFile>(() => ({ path: '', bytes: 0, executable: false, hash: NO_BYTES, link: '' }), [
  [1, 'path', 'string'],
  [2, 'bytes', 'uint64'],
  [3, 'executable', 'bool'],
  [4, 'hash', 'bytes'],
  [5, 'link', 'string']
])

export interface ContractManifest {
  binary: string
  binargs: string[]
  files: ContractFile[]
  settings: string[]
}

export const ContractManifest = new MessageType<ContractManifest>(() => ({ binary: '', binargs: [], files: [], settings: [] }), [
  [1, 'binary', 'string'],
  [2, 'binargs', 'string', 'repeated'],
  [3, 'files', ContractFile, 'repeated'],
  [4, 'settings', 'string', 'repeated']
])

export interface ContractRequest {
  path: string
  offset: number
  program: Uint8Array
  more: string[]
}

export const ContractRequest = new MessageType<ContractRequest>(() => ({ path: '', offset: 0, program: NO_BYTES, more: [] }), [
  [1, 'path', 'string'],
  [2, 'offset', 'uint64'],
  [3, 'program', 'bytes'],
  [4, 'more', 'string', 'repeated']
])

export interface ProgramSettings {
  settings: string[]
}

export const ProgramSettings = new MessageType<ProgramSettings>(() => ({ settings: [] }), [
  [1, 'settings', 'string', 'repeated']
])

export interface ContractPiece {
  content: Uint8Array
}

export const ContractPiece = new MessageType<ContractPiece>(() => ({ content: NO_BYTES }), [
  [1, 'content', 'bytes']
])

export interface StartRequest {
  ledgers: number
  spanMs: number
}

export const StartRequest = new MessageType<StartRequest>(() => ({ ledgers: 0, spanMs: 0 }), [
  [1, 'ledgers', 'uint32'],
  [2, 'spanMs', 'uint64']
])

export interface NamedValidators {
  since: number
  needed: number
  prefixes: Uint8Array[]
}

export const NamedValidators = new MessageType<NamedValidators>(() => ({ since: 0, needed: 0, prefixes: [] }), [
  [1, 'since', 'uint64'],
  [2, 'needed', 'uint32'],
  [3, 'prefixes', 'bytes', 'repeated']
])

export interface InvitationLine {
  networkId: Uint8Array
  inviter: Uint8Array
  addresses: string[]
  seed: Uint8Array
  expiresMs: number
  validators?: NamedValidators
  isForObserver: boolean
}

export const InvitationLine = new MessageType<InvitationLine>(() => ({ networkId: NO_BYTES, inviter: NO_BYTES, addresses: [], seed: NO_BYTES, expiresMs: 0, isForObserver: false }), [
  [1, 'networkId', 'bytes'],
  [2, 'inviter', 'bytes'],
  [3, 'addresses', 'string', 'repeated'],
  [4, 'seed', 'bytes'],
  [5, 'expiresMs', 'uint64'],
  [6, 'validators', NamedValidators, 'optional'],
  [7, 'isForObserver', 'bool']
])

export interface Claim {
  key: Uint8Array
  signature: Uint8Array
  stage: number
}

export const Claim = new MessageType<Claim>(() => ({ key: NO_BYTES, signature: NO_BYTES, stage: 0 }), [
  [1, 'key', 'bytes'],
  [2, 'signature', 'bytes'],
  [3, 'stage', 'uint32']
])

export interface Introduction {
  node: Uint8Array
  claim: Uint8Array
}

export const Introduction = new MessageType<Introduction>(() => ({ node: NO_BYTES, claim: NO_BYTES }), [
  [1, 'node', 'bytes'],
  [2, 'claim', 'bytes']
])

export interface InvitationKeys {
  keys: Uint8Array[]
}

export const InvitationKeys = new MessageType<InvitationKeys>(() => ({ keys: [] }), [
  [1, 'keys', 'bytes', 'repeated']
])

export interface Guest {
  key: Uint8Array
  untilMs: number
}

export const Guest = new MessageType<Guest>(() => ({ key: NO_BYTES, untilMs: 0 }), [
  [1, 'key', 'bytes'],
  [2, 'untilMs', 'uint64']
])

export interface GuestList {
  guests: Guest[]
  seq: number
  since: number
  isClosed: boolean
}

export const GuestList = new MessageType<GuestList>(() => ({ guests: [], seq: 0, since: 0, isClosed: false }), [
  [1, 'guests', Guest, 'repeated'],
  [2, 'seq', 'uint64'],
  [3, 'since', 'uint64'],
  [4, 'isClosed', 'bool']
])
