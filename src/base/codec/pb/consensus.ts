// `npm run generate` makes this file from protocols/consensus.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface Signed {
  payload: Uint8Array
  key: Uint8Array
  signature: Uint8Array
}

export const Signed = new MessageType<Signed>(() => ({ payload: NO_BYTES, key: NO_BYTES, signature: NO_BYTES }), [
  [1, 'payload', 'bytes'],
  [2, 'key', 'bytes'],
  [3, 'signature', 'bytes']
])

export interface RequestReport {
  fits: number
  user: Uint8Array
  index: number
  cause: number
}

export const RequestReport = new MessageType<RequestReport>(() => ({ fits: 0, user: NO_BYTES, index: 0, cause: 0 }), [
  [1, 'fits', 'uint32'],
  [2, 'user', 'bytes'],
  [3, 'index', 'uint32'],
  [4, 'cause', 'uint32']
])

export interface ExecutionResult {
  status: number
  stateRoot: Uint8Array
  outputsRoot: Uint8Array
  configHash: Uint8Array
  config: Uint8Array
  report?: RequestReport
}

export const ExecutionResult = new MessageType<ExecutionResult>(() => ({ status: 0, stateRoot: NO_BYTES, outputsRoot: NO_BYTES, configHash: NO_BYTES, config: NO_BYTES }), [
  [1, 'status', 'uint32'],
  [2, 'stateRoot', 'bytes'],
  [3, 'outputsRoot', 'bytes'],
  [4, 'configHash', 'bytes'],
  [5, 'config', 'bytes'],
  [6, 'report', RequestReport, 'optional']
])

export interface ConfigApproval {
  kind: number
  key: Uint8Array
  field: number
  value: number
}

export const ConfigApproval = new MessageType<ConfigApproval>(() => ({ kind: 0, key: NO_BYTES, field: 0, value: 0 }), [
  [1, 'kind', 'uint32'],
  [2, 'key', 'bytes'],
  [3, 'field', 'uint32'],
  [4, 'value', 'uint64']
])

export interface Proposal {
  networkId: Uint8Array
  seq: number
  lcl: Uint8Array
  timeMs: number
  usersHash: Uint8Array
  inputsHash: Uint8Array
  result?: ExecutionResult
  approvals: ConfigApproval[]
  forwards: Uint8Array[]
  slow: Uint8Array[]
  approvalLists: Signed[]
  salt: Uint8Array
}

export const Proposal = new MessageType<Proposal>(() => ({ networkId: NO_BYTES, seq: 0, lcl: NO_BYTES, timeMs: 0, usersHash: NO_BYTES, inputsHash: NO_BYTES, approvals: [], forwards: [], slow: [], approvalLists: [], salt: NO_BYTES }), [
  [1, 'networkId', 'bytes'],
  [2, 'seq', 'uint64'],
  [3, 'lcl', 'bytes'],
  [4, 'timeMs', 'uint64'],
  [5, 'usersHash', 'bytes'],
  [6, 'inputsHash', 'bytes'],
  [7, 'result', ExecutionResult, 'optional'],
  [8, 'approvals', ConfigApproval, 'repeated'],
  [9, 'forwards', 'bytes', 'repeated'],
  [10, 'slow', 'bytes', 'repeated'],
  [11, 'approvalLists', Signed, 'repeated'],
  [12, 'salt', 'bytes']
])

export interface Attestation {
  networkId: Uint8Array
  seq: number
  lcl: Uint8Array
  result?: ExecutionResult
}

export const Attestation = new MessageType<Attestation>(() => ({ networkId: NO_BYTES, seq: 0, lcl: NO_BYTES }), [
  [1, 'networkId', 'bytes'],
  [2, 'seq', 'uint64'],
  [3, 'lcl', 'bytes'],
  [4, 'result', ExecutionResult, 'optional']
])

export interface ApprovalList {
  networkId: Uint8Array
  configHash: Uint8Array
  untilSeq: number
  untilMs: number
  approvals: ConfigApproval[]
}

export const ApprovalList = new MessageType<ApprovalList>(() => ({ networkId: NO_BYTES, configHash: NO_BYTES, untilSeq: 0, untilMs: 0, approvals: [] }), [
  [1, 'networkId', 'bytes'],
  [2, 'configHash', 'bytes'],
  [3, 'untilSeq', 'uint64'],
  [4, 'untilMs', 'uint64'],
  [5, 'approvals', ConfigApproval, 'repeated']
])

export interface UserEntry {
  key: Uint8Array
  expiryMs: number
  nonce: Uint8Array
  signature: Uint8Array
}

export const UserEntry = new MessageType<UserEntry>(() => ({ key: NO_BYTES, expiryMs: 0, nonce: NO_BYTES, signature: NO_BYTES }), [
  [1, 'key', 'bytes'],
  [2, 'expiryMs', 'uint64'],
  [3, 'nonce', 'bytes'],
  [4, 'signature', 'bytes']
])

export interface UserList {
  users: UserEntry[]
}

export const UserList = new MessageType<UserList>(() => ({ users: [] }), [
  [1, 'users', UserEntry, 'repeated']
])

export interface UserInput {
  user: number
  ordinal: number
  content: Uint8Array
  signature?: Uint8Array
  key?: Uint8Array
}

export const UserInput = new MessageType<UserInput>(() => ({ user: 0, ordinal: 0, content: NO_BYTES }), [
  [1, 'user', 'uint32'],
  [2, 'ordinal', 'uint64'],
  [3, 'content', 'bytes'],
  [4, 'signature', 'bytes', 'optional'],
  [5, 'key', 'bytes', 'optional']
])

export interface InputList {
  inputs: UserInput[]
}

export const InputList = new MessageType<InputList>(() => ({ inputs: [] }), [
  [1, 'inputs', UserInput, 'repeated']
])

export interface ForwardPayload {
  networkId: Uint8Array
  untilSeq: number
  users: UserEntry[]
  inputs: UserInput[]
}

export const ForwardPayload = new MessageType<ForwardPayload>(() => ({ networkId: NO_BYTES, untilSeq: 0, users: [], inputs: [] }), [
  [1, 'networkId', 'bytes'],
  [2, 'untilSeq', 'uint64'],
  [3, 'users', UserEntry, 'repeated'],
  [4, 'inputs', UserInput, 'repeated']
])

export interface ProposalMessage {
  signed?: Signed
  parts: Uint8Array[]
}

export const ProposalMessage = new MessageType<ProposalMessage>(() => ({ parts: [] }), [
  [1, 'signed', Signed, 'optional'],
  [2, 'parts', 'bytes', 'repeated']
])

export interface Vote {
  networkId: Uint8Array
  seq: number
  round: number
  kind: number
  hash: Uint8Array
}

export const Vote = new MessageType<Vote>(() => ({ networkId: NO_BYTES, seq: 0, round: 0, kind: 0, hash: NO_BYTES }), [
  [1, 'networkId', 'bytes'],
  [2, 'seq', 'uint64'],
  [3, 'round', 'uint32'],
  [4, 'kind', 'uint32'],
  [5, 'hash', 'bytes']
])

export interface VoteMessage {
  signed?: Signed
  proposals: Uint8Array[]
}

export const VoteMessage = new MessageType<VoteMessage>(() => ({ proposals: [] }), [
  [1, 'signed', Signed, 'optional'],
  [2, 'proposals', 'bytes', 'repeated']
])

export interface VoteSignature {
  validator: number
  signature: Uint8Array
}

export const VoteSignature = new MessageType<VoteSignature>(() => ({ validator: 0, signature: NO_BYTES }), [
  [1, 'validator', 'uint32'],
  [2, 'signature', 'bytes']
])

export interface VoteSet {
  seq: number
  round: number
  hash: Uint8Array
  signatures: VoteSignature[]
}

export const VoteSet = new MessageType<VoteSet>(() => ({ seq: 0, round: 0, hash: NO_BYTES, signatures: [] }), [
  [1, 'seq', 'uint64'],
  [2, 'round', 'uint32'],
  [3, 'hash', 'bytes'],
  [4, 'signatures', VoteSignature, 'repeated']
])

export interface Candidate {
  networkId: Uint8Array
  seq: number
  round: number
  hash: Uint8Array
  proposals: Uint8Array[]
  validRound?: number
}

export const Candidate = new MessageType<Candidate>(() => ({ networkId: NO_BYTES, seq: 0, round: 0, hash: NO_BYTES, proposals: [] }), [
  [1, 'networkId', 'bytes'],
  [2, 'seq', 'uint64'],
  [3, 'round', 'uint32'],
  [4, 'hash', 'bytes'],
  [5, 'proposals', 'bytes', 'repeated'],
  [6, 'validRound', 'uint32', 'optional']
])

export interface CandidateMessage {
  signed?: Signed
  prevotes?: VoteSet
}

export const CandidateMessage = new MessageType<CandidateMessage>(() => ({  }), [
  [1, 'signed', Signed, 'optional'],
  [2, 'prevotes', VoteSet, 'optional']
])

export interface Evidence {
  first?: Signed
  second?: Signed
}

export const Evidence = new MessageType<Evidence>(() => ({  }), [
  [1, 'first', Signed, 'optional'],
  [2, 'second', Signed, 'optional']
])

export interface ConsensusMessage {
  proposal?: ProposalMessage
  vote?: VoteMessage
  candidate?: CandidateMessage
  evidence?: Evidence
  attestation?: Signed
  approvals?: Signed
}

export const ConsensusMessage = new MessageType<ConsensusMessage>(() => ({  }), [
  [1, 'proposal', ProposalMessage, 'oneof'],
  [2, 'vote', VoteMessage, 'oneof'],
  [3, 'candidate', CandidateMessage, 'oneof'],
  [4, 'evidence', Evidence, 'oneof'],
  [5, 'attestation', Signed, 'oneof'],
  [6, 'approvals', Signed, 'oneof']
])
