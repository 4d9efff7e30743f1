/** What nodes and clients share about a node that is cut off from its network. */

/** A read waits this long for a node that has just been cut off, which outlasts the restart of a node. */
export const CUT_OFF_GRACE_MS = 10_000

export const describeCutOff = (ageMs: number): string =>
  `the node is cut off from its network, and its data may be ${Math.ceil(ageMs / 1000)} s old`
