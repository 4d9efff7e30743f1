import { listDescendants, weighMemory } from '../../src/contract/process/process-tree.ts'

const MIB = 2 ** 20
/** Garbage collectors and the ledger store's caches make memory swing by about so much. */
const SWING = { share: 0.1, mib: 48 }

/** The MiB of a node's own process, and of all that it has started: contracts, readers and their sandboxes. */
export async function weighNode(pid: number): Promise<{ node: number; contracts: number }> {
  const weigh = async (pids: number[]) => (await weighMemory(pids, Number.POSITIVE_INFINITY)) / MIB
  return { node: await weigh([pid]), contracts: await weigh(listDescendants(pid, Number.POSITIVE_INFINITY).slice(1)) }
}

export interface Trend {
  /** The medians of the first, second and last third of the samples. */
  thirds: number[]
  isFlat: boolean
}

/** The first third is the warm-up. Memory is flat if the last third lies no higher than the second, but for a swing. */
export function trendOf(mibs: readonly number[]): Trend {
  const thirds = [0, 1, 2].map((third) => {
    const [from, to] = [third, third + 1].map((at) => Math.round((at * mibs.length) / 3))
    const sorted = mibs.slice(from, to).sort((a, b) => a - b)
    return sorted[sorted.length >> 1] ?? Number.NaN
  })
  const [, second = 0, last = 0] = thirds
  return { thirds, isFlat: last <= second * (1 + SWING.share) + SWING.mib }
}
