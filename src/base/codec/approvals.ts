/**
 * Encodes and validates approvals. An approval is a validator's vote for one change of the agreed config, such as
 * adding a validator or setting a limit. Approvals travel in proposals and in approval lists.
 */

import { targetOfApproval } from '../model/approval-target.ts'
import type { ConfigApproval, ConfigNumber } from '../model/index.ts'
import {
  bytesToHex,
  CodecError,
  checkInteger,
  hashOf,
  hashToBytes,
  hexToBytes,
  KEY_BYTES,
  UINT32_MAX
} from './canonical.ts'
import { CONFIG_RANGES } from './limits.ts'
import type * as pb from './pb/consensus.ts'
import { ConsensusConfig } from './pb/ledger.ts'

/** The config's numeric settings, each with its field number in ledger.proto. */
export const CONFIG_NUMBERS = Object.fromEntries(
  ConsensusConfig.fields.flatMap(({ name }, index) => (name in CONFIG_RANGES ? [[name, index + 1]] : []))
) as Record<ConfigNumber, number>

/** The most approvals that one validator may have at a time. */
export const APPROVALS_MAX = 64

const ADD = 1
const REMOVE = 2
const SET = 3
const PROGRAM = 4
const WIRE = 5

/** @throws CodecError when there are too many, two have the same target, or a value is out of its range */
export function encodeApprovals(approvals: readonly ConfigApproval[]): pb.ConfigApproval[] {
  checkTargets(approvals)
  return approvals.map((approval) => {
    if (approval.kind === 'set') {
      checkValue(approval.name, approval.value)
      return { kind: SET, key: new Uint8Array(0), field: CONFIG_NUMBERS[approval.name], value: approval.value }
    }
    if (approval.kind === 'program') return { kind: PROGRAM, key: hashToBytes(approval.hash), field: 0, value: 0 }
    if (approval.kind === 'wire')
      return { kind: WIRE, key: new Uint8Array(0), field: 0, value: checkWire(approval.version) }
    const key = hexToBytes(approval.key, KEY_BYTES, 'approval: key')
    return { kind: approval.kind === 'add-validator' ? ADD : REMOVE, key, field: 0, value: 0 }
  })
}

/** @throws CodecError */
export function decodeApprovals(messages: readonly pb.ConfigApproval[]): ConfigApproval[] {
  const approvals = messages.map(decodeApproval)
  checkTargets(approvals)
  return approvals
}

function decodeApproval({ kind, key, field, value }: pb.ConfigApproval): ConfigApproval {
  if (kind === SET) {
    const name = (Object.keys(CONFIG_NUMBERS) as ConfigNumber[]).find((name) => CONFIG_NUMBERS[name] === field)
    if (name === undefined) throw new CodecError('out-of-range', `approval: field ${field} is not known`)
    if (key.length > 0) throw new CodecError('malformed', 'approval: a number has no key')
    checkValue(name, value)
    return { kind: 'set', name, value }
  }
  if (kind === WIRE) {
    if (key.length > 0 || field !== 0)
      throw new CodecError('malformed', 'approval: a wire version has no key and no field')
    return { kind: 'wire', version: checkWire(value) }
  }
  if (kind === PROGRAM) {
    if (field !== 0 || value !== 0) throw new CodecError('malformed', 'approval: a program has no field and no value')
    return { kind: 'program', hash: hashOf(key, 'approval: program') }
  }
  if (kind !== ADD && kind !== REMOVE) throw new CodecError('out-of-range', `approval: kind ${kind} is not known`)
  if (field !== 0 || value !== 0) throw new CodecError('malformed', 'approval: a validator has no field and no value')
  return { kind: kind === ADD ? 'add-validator' : 'remove-validator', key: bytesToHex(key, KEY_BYTES, 'approval: key') }
}

function checkWire(version: number): number {
  return checkInteger(version, 1, UINT32_MAX, 'approval: wire version')
}

function checkValue(name: ConfigNumber, value: number): void {
  const { min, max } = CONFIG_RANGES[name]
  checkInteger(value, min, max, `approval: ${name}`)
}

function checkTargets(approvals: readonly ConfigApproval[]): void {
  if (approvals.length > APPROVALS_MAX) {
    throw new CodecError('too-large', `${approvals.length} approvals of one validator, at most ${APPROVALS_MAX}`)
  }
  const targets = new Set(approvals.map(targetOfApproval))
  if (targets.size !== approvals.length)
    throw new CodecError('out-of-range', 'two approvals of one validator are contrary')
}
