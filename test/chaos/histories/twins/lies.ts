/** The content of the mock gateway's lies. Most are well-formed, so that only a missing proof gives them away. */
import type { Random } from '../../../sim/random.ts'

/** Marks text that no honest node has sent. */
export const FORGED = 'forged by the gateway'

const EVENT = /\{"type":"event".*\n/
const NO_COUNTS = ['0', '-1', 'null', '{"toString":0}']
const plus = (amount: number) => (digits: string) => String(Math.max(0, Number(digits) + amount))

const EDITS: ((text: string, random: Random) => string)[] = [
  (text) => text.replace(/(?<=\d )[0-9a-f]{16}/, '0'.repeat(16)),
  (text) => text.replace(/(?<="value":)\d+/, plus(1)),
  (text) => text.replace('"topic":"', '"topic":"x'),
  (text) => text.replace(EVENT, ''),
  (text) => text.replace(EVENT, '$&$&'),
  (text) => text.replace(EVENT, `{"type":"gap","code":"forked","reason":"${FORGED}"}\n$&`),
  (text, random) => text.replace(/(?<="cursor":")\d+/g, plus(random.pick([-3, 3, 1e6]))),
  (text, random) => text.replace(/(?<="timeMs":)\d+/, plus(random.pick([-1e8, 1e8]))),
  (text) => text.replace(/(?<="(network|challenge)":")\w{8}/, '0'.repeat(8)),
  (text) => text.replace('"challenge":', `"recoveries":["${'0'.repeat(64)}"],$&`),
  (text, random) => text.replace(/(?<=":)\d+/g, (digits) => (random.chance(0.3) ? random.pick(NO_COUNTS) : digits)),
  (text) => text.replace(/(?<="(concurrent|batchBytes|batchMessages|fits|perMinute)":)\d+/g, '1'),
  (text) => text.replace('"fits":', '"notRunFrom":0,$&'),
  (text) => text.replace(':true', ':false'),
  (text) => text.replace(',"confirm"', '')
]

/** Applies one of the edits that fit this text. */
export function alterText(text: string, random: Random): string {
  const altered = EDITS.map((edit) => edit(text, random)).filter((each) => each !== text)
  return altered.length > 0 ? random.pick(altered) : text + FORGED
}

/** Asks for fewer events than the user wants. */
export function alterQuestion(text: string, random: Random): string {
  return random.pick([text.replace('["*"]', '["ask/*"]'), text.replace(/"cursor":"[\d-]+"/, '"cursor":null')])
}

export function inventRefusal(random: Random): string {
  return JSON.stringify({
    status: random.pick(['not_executed', 'refused', 'unknown']),
    code: random.pick('contract_error failed bad_request busy off expired void answers_dropped too_large'.split(' ')),
    ...{ reason: FORGED, isFinal: true, seq: random.pick([1, 1e9]), timeMs: Date.now() + random.pick([0, 1e8]) }
  })
}

export function inventNotice(random: Random): string {
  const notice = random.pick('input_refused inputs_unread ledger_void execution_failed cut_off condition'.split(' '))
  const details = { input: 0, read: 0, seq: 1e9, ageMs: 1, breaks: 'reads', code: 'no-quorum', summary: FORGED }
  return JSON.stringify({ hotpocket: 0.1, type: 'notice', notice, reason: FORGED, ...details })
}
