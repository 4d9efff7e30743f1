/** All tuning of how a node's executions catch up with its network. "Copy or replay" in protocols/sync.md explains it. */
export const POLICY = {
  /** A network is often this many ledgers ahead of a node. */
  fewLedgers: 16,
  /** A node is behind from this lag on. It must then keep up for a share of the time for which it was behind. */
  behind: { lagMs: 500, proof: { factor: 1 / 4, mostMs: 3000 } },
  /** A shorter replay is preferred to a copy. The second limit applies to few ledgers. */
  replay: { ms: 2000, fewMs: 5000 },
  /** The cost of a ledger is an average over about this many. Before the first execution, it is guessed by its inputs. */
  estimate: { ledgers: 16, inputMs: 20 },
  /** Shares of a copy's limit. A young copy looks slower than it is, and peers may promise an end that never comes. */
  copy: { judgedAfter: 1 / 4, doubt: 1.5, overrun: 3 },
  /** The backoff lasts as long as the start, or this share of the copy, within these bounds. Refusals double it. */
  backoff: { copyShare: 1 / 4, leastMs: 2000, mostMs: 60_000, doublings: 6 },
  /** A replay that does not gain is given this long, or this multiple of a copy's cost. */
  stall: { leastMs: 15_000, factor: 4 },
  /** The lag up to which a program may warm up after the first to fourth copy. That repeats, as the load may fall. */
  warmUp: { lagMs: [0, 4000, 8000, 12_000], everyCopies: 64 },
  /** Neither a stall nor a warm-up lasts longer. */
  patienceMs: 300_000,
  /**
   * Each ledger that arrives lets executions wait this long for more, up to one request's worth. So they wait only while
   * ledgers arrive faster than a network closes them. Peers can lie, so the whole wait is limited too.
   */
  fetchFirst: { perLedgerMs: 16, mostMs: 4000, firstMs: 1500, afterStartMs: 5000, beforeCopyMs: 120_000 },
  /** Background checks wait for a node that returns, at most this long after its start. */
  returnMs: 60_000
} as const
