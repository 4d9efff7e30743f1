/** Encodes the JSON object that an `fdlist` contract reads from standard input (protocols/contract.md). */

import type { PublicKey } from '../../base/model/index.ts'
import { takesPrivateEvents } from '../run/events.ts'
import type { RequestClock } from '../run/marks.ts'
import type { Execution } from '../types.ts'

/** Both directions are named from the contract's side. */
export type FdPair = [read: number, write: number]

/** A placeholder for the `stopped` list, which `encodeStops` writes in a special form. */
const STOPPED = '?'

/**
 * The JSON object on the contract's standard input, as the prototype writes it: keys sorted, indented by one space,
 * `time` in whole seconds as a string.
 */
export function encodeFdList(
  execution: Execution,
  publicKey: PublicKey,
  npl: FdPair,
  users: Map<PublicKey, FdPair>,
  isReadOnly = false,
  events?: number,
  budgeted?: ReturnType<RequestClock['facts']>
): Uint8Array {
  const list = {
    budget: budgeted?.budget,
    download: execution.users[0]?.download,
    events,
    hotpocket: 0.1,
    idleFailed: execution.idleFailed && 1,
    lcl: execution.lcl,
    marks: budgeted?.marks,
    mver: 1,
    npl,
    order: execution.order,
    partyRecord: execution.partyRecord,
    // A number, because Python contracts may read this text with `eval`, which does not know `true`.
    privateEvents: takesPrivateEvents(execution, isReadOnly) ? 1 : undefined,
    pubkey: publicKey,
    ...(isReadOnly && { readonly: true }),
    refusals: budgeted?.refusals,
    stopped: budgeted?.stopped && STOPPED,
    time: String(Math.floor(execution.timeMs / 1000)),
    type: 'binexec',
    unl: execution.unl
  }
  const text = JSON.stringify(list, null, 1).replace(`"${STOPPED}"`, () => encodeStops(budgeted?.stopped ?? []))
  return Buffer.from(`${text.slice(0, -'\n}'.length)},\n "user": ${encodeUsers(users)}\n}`)
}

/**
 * Writes each string as escapes, which a JSON parser reads as usual. Programs in C and Rust find the object's keys by
 * searching its text, and would take the `user` of a stop, or the word "time" in its reason, for one of them.
 */
function encodeStops(stops: NonNullable<Execution['stopped']>): string {
  const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  const encode = (value: string | number): string =>
    typeof value === 'string' ? `"${value.replace(/./gs, escaped)}"` : String(value)
  const objects = stops.map((stop) => Object.entries(stop).map(([name, value]) => `${encode(name)}: ${encode(value)}`))
  return `[${objects.map((members) => `{${members.join(', ')}}`).join(', ')}]`
}

/** Sorts by key. This takes a tenth of JSON.stringify's time, which matters with thousands of users in every ledger. */
function encodeUsers(users: Map<PublicKey, FdPair>): string {
  if (users.size === 0) return '{}'
  const keys = [...users.keys()].sort()
  const entries = keys.map((key) => {
    const [read, write] = users.get(key) as FdPair
    return `  "${key}": [\n   ${read},\n   ${write}\n  ]`
  })
  return `{\n${entries.join(',\n')}\n }`
}
