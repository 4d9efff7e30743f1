// What users may send. It refuses what the XRP Ledger would never take, because all later numbers would wait for that.
import { Refusal } from 'hp-p2p/contract'
import * as v from 'valibot'
import { isValidClassicAddress, isValidXAddress } from 'xrpl'

// Two clerks may spell one invoice differently, and it must still be paid once.
const Id = v.pipe(v.string(), v.regex(/^[\w.:-]{1,64}$/, 'needs 1 to 64 letters, digits or _.:-'), v.toLowerCase())
const Address = v.pipe(
  v.string(),
  v.regex(/^\w{1,50}$/, 'is not an XRPL address'),
  v.check((text) => !isValidXAddress(text), 'is an X-address: give the classic address in it, and its tag as "tag"'),
  v.check(isValidClassicAddress, 'is not an XRPL address'),
  v.notValue('rrrrrrrrrrrrrrrrrrrrrhoLvTp', 'is the zero address')
)
const Uint32 = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(2 ** 32 - 1))
const Drops = v.pipe(v.string(), v.regex(/^[1-9]\d{0,16}$/, 'needs a whole number of drops, as a string'))
const Day = v.pipe(v.string(), v.isoDate('needs a date such as 2030-01-31'))
// Only these results are in a validated ledger.
const Result = v.pipe(v.string(), v.regex(/^(tesSUCCESS|tec[A-Z_]+)$/, 'needs tesSUCCESS or a tec code'))
const Signers = v.record(v.string(), Address)

const Message = v.variant('do', [
  v.strictObject({ do: v.literal('show') }),
  v.strictObject({ do: v.literal('get'), id: Id, without: v.optional(Address) }),
  v.strictObject({ do: v.literal('statement'), from: Day, until: Day, page: v.optional(v.string()) }),
  v.strictObject({
    do: v.literal('open'),
    account: Address,
    sequence: v.pipe(Uint32, v.minValue(1)),
    signers: Signers
  }),
  v.strictObject({ do: v.literal('pay'), id: Id, to: Address, drops: Drops, tag: v.optional(Uint32) }),
  v.strictObject({ do: v.literal('rotate'), id: Id, signers: Signers }),
  v.strictObject({ do: v.literal('confirm'), id: Id, result: Result }),
  v.strictObject({ do: v.literal('sign-again'), id: Id, without: v.optional(Address) })
])

export function parseMessage(json: unknown) {
  const { success, issues, output } = v.safeParse(Message, json, { abortEarly: true })
  if (!success) throw new Refusal(`${v.getDotPath(issues[0]) ?? 'the message'}: ${issues[0].message}`)
  return output
}
