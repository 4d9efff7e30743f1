import type { PublicKey } from '../../model/index.js'
import type { RequestClock } from '../run/marks.js'
import type { Execution } from '../types.js'

/** Both directions are named from the contract's side. */
export type FdPair = [read: number, write: number]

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
    events,
    hotpocket: 0.1,
    lcl: execution.lcl,
    marks: budgeted?.marks,
    mver: 1,
    npl,
    order: execution.order,
    pubkey: publicKey,
    ...(isReadOnly && { readonly: true }),
    stopped: budgeted?.stopped,
    time: String(Math.floor(execution.timeMs / 1000)),
    type: 'binexec',
    unl: execution.unl
  }
  const text = JSON.stringify(list, null, 1)
  return Buffer.from(`${text.slice(0, -'\n}'.length)},\n "user": ${encodeUsers(users)}\n}`)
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
