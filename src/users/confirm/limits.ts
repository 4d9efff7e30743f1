const KIB = 1024
const MIB = 1024 * KIB

export const CONFIRM_LIMITS = {
  /** The default of `pubmaxsize`. */
  questionBytes: MIB,
  /** The default limit of a contract's output fits, and so do the events of the fullest ledger. */
  answerBytes: 16 * MIB,
  /** A smaller answer is always sent, because fetching it later would cost a round trip. */
  inlineBytes: 16 * KIB,
  /** One message between peers. It ends with the entry that passes `bytes`. */
  batch: { entries: 256, bytes: 64 * KIB },
  /**
   * The questions for which a gateway gathers signatures at once. Further ones must wait at the gateway: in long queues at
   * the validators, they would be answered at different ledgers, and so be asked again and again.
   */
  gathering: 128,
  /** The questions of one address that wait for a ledger or for a place. Further ones are not even checked yet. */
  openOfAddress: 128,
  /** The questions and answers that a gateway holds, and the least that a question counts. */
  heldBytes: { all: 256 * MIB, least: 4 * KIB },
  /** What a validator works on at once for one other validator, or for all observers together. */
  signing: { queries: 1024, bytes: 16 * MIB },
  /** An observer may always have this much, so that others cannot shut it out. */
  reserved: { queries: 16, bytes: 64 * KIB },
  /** How long a gateway waits for the ledger that a question names. */
  catchUpMs: 10_000,
  /** What waits to be sent to one validator, or to all observers together. */
  unsentBytes: 64 * MIB,
  /** A gateway's users count as this many addresses at a validator, so that a dishonest gateway cannot invent more. */
  origins: 16,
  /** A read may wait 10 s for its turn, and then needs time to run. */
  totalMs: 20_000,
  /** After this time, a gateway asks all validators, and not only the nearest. */
  hedgeMs: 500,
  /**
   * How long a gateway waits for a large answer whose hash is agreed. A further round has all validators send it, which
   * adds to the load that has delayed it, and holds up small answers.
   */
  bytesMs: 5000,
  /**
   * A question that took longer has made all validators work, and shows that they are overloaded. It keeps its place for
   * `factor` times the excess, which slows only an address that uses all its places.
   */
  rest: { factor: 3, mostMs: 5000 },
  rounds: 8,
  holdMs: 2000,
  /** A gateway may end a range of events before the ledgers of this last period, which it may not have yet. */
  recentMs: 5000,
  /** A range ends with the ledger that reaches either limit. Validators must agree on it, so these never change. */
  range: { ledgers: 4096, bytes: 256 * KIB }
}
