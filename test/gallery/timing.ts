/** Times a logged-in page at the bare program and at a node. The two take turns, so that both meet the same load. */
import type { Browser } from './browser.ts'
import type { Visit } from './visit.ts'

/** These pairs start the server for reads and fill its caches. */
const WARM_UPS = 3

/** Medians over the pairs. */
export interface Timing {
  bareMs: number
  nodeMs: number
  ratio: number
}

export const medianOf = (values: number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN

/** The side that goes second meets the first one's work after its answer, so the order alternates. */
export const inTurn = <Side>(sides: Side[], round: number): Side[] => (round % 2 === 0 ? sides : sides.toReversed())

export async function timePage(visit: Visit, browsers: [bare: Browser, node: Browser], pairs: number): Promise<Timing> {
  const sides = browsers.map((browser) => ({ browser, times: [] as number[] }))
  for (let pair = -WARM_UPS; pair < pairs; pair++) {
    for (const { browser, times } of inTurn(sides, pair)) {
      const beforeMs = browser.waitedMs
      await visit.list(browser)
      if (pair >= 0) times.push(browser.waitedMs - beforeMs)
    }
  }
  const [bare = [], node = []] = sides.map(({ times }) => times)
  const ratios = node.map((ms, pair) => ms / (bare[pair] ?? Number.NaN))
  return { bareMs: medianOf(bare), nodeMs: medianOf(node), ratio: medianOf(ratios) }
}
