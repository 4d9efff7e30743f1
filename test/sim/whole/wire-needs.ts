/**
 * Tells which wire version is needed to read a message. It shares nothing with the codec. Its tables list what the
 * releases up to wire version 5 know and what version 7 adds, so any other field counts as new without an entry here.
 */

/** What is not listed needs this version. */
const UNLISTED = 6

interface Field {
  number: number
  /** A varint, or the content of a field with a length. */
  value: number | Uint8Array
  /** How many fields with this number came before it. */
  index: number
}

type Needs = (bytes: Uint8Array) => number
/** The version that brought a field, or how to find the version from its content. */
type Rule = number | ((field: Field) => number)

function* fieldsOf(bytes: Uint8Array): Generator<Field> {
  let at = 0
  const varint = (): number => {
    let value = 0
    for (let factor = 1; ; factor *= 128) {
      const byte = bytes[at++] ?? 0
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
  }
  for (let last: Field | undefined; at < bytes.length;) {
    const [tag, head] = [varint(), varint()]
    const number = tag >> 3
    const hasLength = (tag & 7) === 2
    const index = last?.number === number ? last.index + 1 : 0
    last = { number, index, value: hasLength ? bytes.subarray(at, at + head) : head }
    if (hasLength) at += head
    yield last
  }
}

/** @param known every version reads the fields up to this number, unless `rules` say otherwise */
function message(known: number, rules: Record<number, Rule> = {}): Needs {
  return (bytes) => {
    let version = 0
    for (const field of fieldsOf(bytes)) {
      const rule = rules[field.number] ?? (field.number <= known ? 0 : UNLISTED)
      version = Math.max(version, typeof rule === 'number' ? rule : rule(field))
    }
    return version
  }
}

const inside =
  (needs: Needs) =>
  ({ value }: Field): number =>
    needs(value as Uint8Array)
/** @param versions the version for each value of an enumeration, from 0 on */
const oneOf =
  (...versions: number[]) =>
  ({ value }: Field): number =>
    versions[value as number] ?? UNLISTED
const signed = (payload: Needs): Needs => message(3, { 1: inside(payload) })

const config = message(10, { 11: 4, 12: 4, 13: 4, 14: 4, 15: 4, 17: 7 })
const result = message(4, { 1: oneOf(0, 0), 5: (field) => Math.max(4, inside(config)(field)), 6: 7 })
const input = message(3, { 4: 4 })
const batch = signed(message(4, { 4: inside(input) }))
const approval = message(4, { 1: oneOf(0, 0, 0, 0, 4, 4) })
const proposal = signed(message(9, { 7: inside(result), 8: inside(approval), 11: 7 }))
const PARTS = [message(1), message(1, { 1: inside(input) })]
/** All parts travel along in the simulator, so their order tells their kind. */
const proposalMessage = message(2, { 1: inside(proposal), 2: (field) => inside(PARTS[field.index] ?? batch)(field) })
const attestation = signed(message(4, { 4: inside(result) }))

const consensus = message(0, {
  1: inside(proposalMessage),
  2: inside(message(2, { 1: inside(signed(message(5, { 4: oneOf(0, 0, 0) }))) })),
  3: inside(message(2, { 1: inside(signed(message(6))), 2: inside(message(4)) })),
  4: inside(message(0, { 1: inside(proposal), 2: inside(proposal) })),
  5: (field) => Math.max(3, inside(attestation)(field)),
  6: 7
})

const record = message(0, {
  1: inside(message(13, { 8: oneOf(0, 0, 0), 15: 7 })),
  2: inside(message(2, { 2: inside(message(4, { 5: 4 })), 3: 7 })),
  3: inside(message(4, { 5: 5 })),
  4: inside(config)
})

const NEEDS = {
  gossip: { consensus },
  request: { forward: message(3, { 1: inside(batch) }), proposals: message(1), ledgers: message(2) },
  answer: { proposals: proposalMessage, ledgers: record, start: record, 'forward-batch': batch }
}

export type MessageKind = keyof typeof NEEDS

/** @param name a topic of gossip, or a service. Those without a table have not changed, and give 0. */
export function wireNeededFor(kind: MessageKind, name: string, bytes: Uint8Array): number {
  return (NEEDS[kind] as Record<string, Needs | undefined>)[name]?.(bytes) ?? 0
}
