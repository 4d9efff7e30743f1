/** Judges a recording of the party line: could its holder submit two transactions for one payment, or for one number? */

/** One signer's valid signature of one transaction. */
export interface Share {
  /** Names what is signed, without its signatures. */
  transaction: string
  signer: string
  /** As it is written in the collected value, in hex. */
  signature: string
  /** The order that it pays, or null if it is no payment. */
  payment: string | null
  /** What it uses up: a sequence number, or the coins that it spends. */
  numbers: string[]
}

/** A line of a recording. */
export interface Heard {
  sender: string
  seq: number
  ordinal: number
  text: string
}

/** Returns each different value that a validator has given to `collect`. A `copy` covers for a lost `value`. */
export function valuesIn(recording: Heard[]): unknown[] {
  const texts = recording.flatMap(({ text }): string[] => {
    const vote: unknown = JSON.parse(text.slice(text.indexOf(' ') + 1))
    const [kind, , content] = Array.isArray(vote) ? vote : []
    return kind === 'copy' ? content : kind === 'value' && typeof content === 'string' ? [content] : []
  })
  return [...new Set(texts)].map((json) => JSON.parse(json))
}

function groupBy(shares: Share[], keysOf: (share: Share) => string[]): Map<string, Share[]> {
  const groups = new Map<string, Share[]>()
  for (const share of shares) for (const key of keysOf(share)) groups.set(key, [...(groups.get(key) ?? []), share])
  return groups
}

/** Signatures add up across ledgers and refusals, because they never expire. */
export function judge(shares: Share[], quorum: number) {
  const complete = [...groupBy(shares, ({ transaction }) => [transaction]).values()]
    .filter((group) => new Set(group.map(({ signer }) => signer)).size >= quorum)
    .map(([first]) => first as Share)
  const byPayment = groupBy(complete, ({ payment }) => (payment === null ? [] : [payment]))
  const repeated = (groups: Map<string, Share[]>) =>
    [...groups].filter(([, { length }]) => length > 1).map(([key]) => key)
  return {
    assembled: new Set(byPayment.keys()),
    paymentsTwice: repeated(byPayment),
    numbersTwice: repeated(groupBy(complete, ({ numbers }) => numbers))
  }
}
