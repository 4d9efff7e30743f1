/** The arithmetic of quorums. Throughout, n is the number of validators (the size of the UNL) and q is the quorum. */

/**
 * Votes that close a ledger: max(floor(2n/3) + 1, ceil(threshold/100 * n)).
 *
 * @param n validators in the UNL
 * @param threshold percent, 67..100
 */
export function quorumOf(n: number, threshold: number): number {
  return Math.max(Math.floor((2 * n) / 3) + 1, Math.ceil((threshold * n) / 100))
}

/** The most Byzantine validators that cannot cause a fork, because any two quorums still share an honest validator. */
export function safeFaults(n: number, quorum: number): number {
  return 2 * quorum - n - 1
}

/** The most silent validators with which ledgers still close. */
export function liveFaults(n: number, quorum: number): number {
  return n - quorum
}

/**
 * Returns how many proposals must carry a result for it to be agreed. A majority makes the result unique. The number
 * also exceeds the tolerated Byzantine validators, so that they cannot reach it alone.
 *
 * Honest validators always reach it if the contract is deterministic and at most n - q are faulty. With c >= q and 3q >
 * 2n, they number at least c - (n - q) >= 2q - n. They are also a majority, since c / 2 >= q / 2 > n / 3 > n - q.
 *
 * @param c the proposals in the candidate, at least q
 */
export function supportNeeded(c: number, n: number, q: number): number {
  return Math.max(Math.floor(c / 2) + 1, safeFaults(n, q) + 1)
}
