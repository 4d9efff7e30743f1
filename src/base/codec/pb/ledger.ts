// `npm run generate` makes this file from protocols/ledger.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface ConsensusConfig {
  unl: Uint8Array[]
  threshold: number
  roundtimeMs: number
  minRoundtimeMs: number
  ledgerInputBytes: number
  userOutputBytes: number
  ledgerOutputBytes: number
  nplBytes: number
  execTimeoutMs: number
  listeners: number
  contractInterface: number
  signedOnly: boolean
  patch: string
  program: Uint8Array
  wireVersion: number
  recoveredAt: number
  fallback: Uint8Array
  strictAnswers: number
  patchSalt: string
}

export const ConsensusConfig = new MessageType<ConsensusConfig>(() => ({ unl: [], threshold: 0, roundtimeMs: 0, minRoundtimeMs: 0, ledgerInputBytes: 0, userOutputBytes: 0, ledgerOutputBytes: 0, nplBytes: 0, execTimeoutMs: 0, listeners: 0, contractInterface: 0, signedOnly: false, patch: '', program: NO_BYTES, wireVersion: 0, recoveredAt: 0, fallback: NO_BYTES, strictAnswers: 0, patchSalt: '' }), [
  [1, 'unl', 'bytes', 'repeated'],
  [2, 'threshold', 'uint32'],
  [3, 'roundtimeMs', 'uint32'],
  [4, 'minRoundtimeMs', 'uint32'],
  [5, 'ledgerInputBytes', 'uint64'],
  [6, 'userOutputBytes', 'uint64'],
  [7, 'ledgerOutputBytes', 'uint64'],
  [8, 'nplBytes', 'uint64'],
  [9, 'execTimeoutMs', 'uint32'],
  [10, 'listeners', 'uint32'],
  [11, 'contractInterface', 'uint32'],
  [12, 'signedOnly', 'bool'],
  [13, 'patch', 'string'],
  [14, 'program', 'bytes'],
  [15, 'wireVersion', 'uint32'],
  [16, 'recoveredAt', 'uint64'],
  [17, 'fallback', 'bytes'],
  [18, 'strictAnswers', 'uint32'],
  [19, 'patchSalt', 'string']
])

export interface Genesis {
  version: number
  contractId: string
  config?: ConsensusConfig
  stateRoot: Uint8Array
}

export const Genesis = new MessageType<Genesis>(() => ({ version: 0, contractId: '', stateRoot: NO_BYTES }), [
  [1, 'version', 'uint32'],
  [2, 'contractId', 'string'],
  [3, 'config', ConsensusConfig, 'optional'],
  [4, 'stateRoot', 'bytes']
])

export interface TakenLink {
  hash: Uint8Array
  untilMs: number
}

export const TakenLink = new MessageType<TakenLink>(() => ({ hash: NO_BYTES, untilMs: 0 }), [
  [1, 'hash', 'bytes'],
  [2, 'untilMs', 'uint64']
])

export interface RetryLink {
  hash: Uint8Array
  repeats: boolean
  runs: boolean
}

export const RetryLink = new MessageType<RetryLink>(() => ({ hash: NO_BYTES, repeats: false, runs: false }), [
  [1, 'hash', 'bytes'],
  [2, 'repeats', 'bool'],
  [3, 'runs', 'bool']
])

export interface LedgerHeader {
  version: number
  networkId: Uint8Array
  seq: number
  prevHash: Uint8Array
  timeMs: number
  usersHash: Uint8Array
  inputsHash: Uint8Array
  resultStatus: number
  stateRoot: Uint8Array
  outputsRoot: Uint8Array
  configHash: Uint8Array
  support: number
  proposals: Uint8Array[]
  taken?: TakenLink
  retry?: RetryLink
  isSalted: boolean
}

export const LedgerHeader = new MessageType<LedgerHeader>(() => ({ version: 0, networkId: NO_BYTES, seq: 0, prevHash: NO_BYTES, timeMs: 0, usersHash: NO_BYTES, inputsHash: NO_BYTES, resultStatus: 0, stateRoot: NO_BYTES, outputsRoot: NO_BYTES, configHash: NO_BYTES, support: 0, proposals: [], isSalted: false }), [
  [1, 'version', 'uint32'],
  [2, 'networkId', 'bytes'],
  [3, 'seq', 'uint64'],
  [4, 'prevHash', 'bytes'],
  [5, 'timeMs', 'uint64'],
  [6, 'usersHash', 'bytes'],
  [7, 'inputsHash', 'bytes'],
  [8, 'resultStatus', 'uint32'],
  [9, 'stateRoot', 'bytes'],
  [10, 'outputsRoot', 'bytes'],
  [11, 'configHash', 'bytes'],
  [12, 'support', 'uint32'],
  [13, 'proposals', 'bytes', 'repeated'],
  [14, 'taken', TakenLink, 'optional'],
  [15, 'retry', RetryLink, 'optional'],
  [16, 'isSalted', 'bool']
])

export interface Stop {
  index: number
  cause: number
}

export const Stop = new MessageType<Stop>(() => ({ index: 0, cause: 0 }), [
  [1, 'index', 'uint32'],
  [2, 'cause', 'uint32']
])

export interface RetryGroup {
  size: number
  count: number
  stops: Stop[]
  untilMs: number
  credit: number
  proposer: Uint8Array
}

export const RetryGroup = new MessageType<RetryGroup>(() => ({ size: 0, count: 0, stops: [], untilMs: 0, credit: 0, proposer: NO_BYTES }), [
  [1, 'size', 'uint32'],
  [2, 'count', 'uint32'],
  [3, 'stops', Stop, 'repeated'],
  [4, 'untilMs', 'uint64'],
  [5, 'credit', 'uint64'],
  [6, 'proposer', 'bytes']
])

export interface Retry {
  groups: RetryGroup[]
  turn: number
  proposer: Uint8Array
}

export const Retry = new MessageType<Retry>(() => ({ groups: [], turn: 0, proposer: NO_BYTES }), [
  [1, 'groups', RetryGroup, 'repeated'],
  [2, 'turn', 'uint64'],
  [3, 'proposer', 'bytes']
])

export interface TakenRecord {
  seq: number
  untilMs: number
  ids: Uint8Array
  before?: TakenLink
}

export const TakenRecord = new MessageType<TakenRecord>(() => ({ seq: 0, untilMs: 0, ids: NO_BYTES }), [
  [1, 'seq', 'uint64'],
  [2, 'untilMs', 'uint64'],
  [3, 'ids', 'bytes'],
  [4, 'before', TakenLink, 'optional']
])

export interface LedgerInput {
  user: number
  id: Uint8Array
  content: Uint8Array
  untilSeq: number
  signature?: Uint8Array
}

export const LedgerInput = new MessageType<LedgerInput>(() => ({ user: 0, id: NO_BYTES, content: NO_BYTES, untilSeq: 0 }), [
  [1, 'user', 'uint32'],
  [2, 'id', 'bytes'],
  [3, 'content', 'bytes'],
  [4, 'untilSeq', 'uint64'],
  [5, 'signature', 'bytes', 'optional']
])

export interface LedgerBody {
  users: Uint8Array[]
  inputs: LedgerInput[]
  retry?: Retry
}

export const LedgerBody = new MessageType<LedgerBody>(() => ({ users: [], inputs: [] }), [
  [1, 'users', 'bytes', 'repeated'],
  [2, 'inputs', LedgerInput, 'repeated'],
  [3, 'retry', Retry, 'optional']
])

export interface CertificateSignature {
  validator: number
  signature: Uint8Array
}

export const CertificateSignature = new MessageType<CertificateSignature>(() => ({ validator: 0, signature: NO_BYTES }), [
  [1, 'validator', 'uint32'],
  [2, 'signature', 'bytes']
])

export interface Certificate {
  seq: number
  round: number
  hash: Uint8Array
  signatures: CertificateSignature[]
  isUnanimous: boolean
}

export const Certificate = new MessageType<Certificate>(() => ({ seq: 0, round: 0, hash: NO_BYTES, signatures: [], isUnanimous: false }), [
  [1, 'seq', 'uint64'],
  [2, 'round', 'uint32'],
  [3, 'hash', 'bytes'],
  [4, 'signatures', CertificateSignature, 'repeated'],
  [5, 'isUnanimous', 'bool']
])

export interface LedgerRecord {
  header: Uint8Array
  body: Uint8Array
  certificate?: Certificate
  config: Uint8Array
}

export const LedgerRecord = new MessageType<LedgerRecord>(() => ({ header: NO_BYTES, body: NO_BYTES, config: NO_BYTES }), [
  [1, 'header', 'bytes'],
  [2, 'body', 'bytes'],
  [3, 'certificate', Certificate, 'optional'],
  [4, 'config', 'bytes']
])

export interface UserOutput {
  key: Uint8Array
  content: Uint8Array
}

export const UserOutput = new MessageType<UserOutput>(() => ({ key: NO_BYTES, content: NO_BYTES }), [
  [1, 'key', 'bytes'],
  [2, 'content', 'bytes']
])

export interface OutputList {
  outputs: UserOutput[]
}

export const OutputList = new MessageType<OutputList>(() => ({ outputs: [] }), [
  [1, 'outputs', UserOutput, 'repeated']
])
