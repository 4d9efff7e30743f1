/**
 * Measures what the agreed clock and bytes add to the time of a write. Two networks run side by side, with and without
 * them, and take turns. Each has one validator, since more would not agree without them. Consensus is then at its
 * cheapest, so the ratio is at its highest.
 */
import { execFile } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Browser, Session } from './browser.js'
import { GalleryNetwork } from './network.js'
import type { Place } from './run.js'
import { noteOf } from './tour.js'
import type { Visit } from './visit.js'

/** These writes start the server and fill its caches. */
const WARM_UPS = 2

/** Medians over the pairs. */
export interface Timing {
  withoutMs: number
  withMs: number
  ratio: number
}

const medianOf = (values: number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN

async function copyWithoutWorld(project: string, copy: string): Promise<string> {
  await promisify(execFile)('cp', ['-a', project, copy])
  const path = join(copy, 'contract.json')
  const contract = JSON.parse(await readFile(path, 'utf8'))
  await writeFile(path, JSON.stringify({ ...contract, adapteroptions: { ...contract.adapteroptions, world: false } }))
  return copy
}

async function timePairs(visit: Visit, networks: [GalleryNetwork, GalleryNetwork], pairs: number): Promise<Timing> {
  const sides = networks.map((network) => ({
    browser: new Browser(network.originOf(0), new Session()),
    times: [] as number[]
  }))
  await Promise.all(sides.map(({ browser }) => visit.begin?.(browser)))
  for (let pair = -WARM_UPS; pair < pairs; pair++) {
    // The side that goes second meets the first one's work after its answer.
    for (const { browser, times } of pair % 2 === 0 ? sides : sides.toReversed()) {
      await visit.write(browser, noteOf(pair + WARM_UPS))
      if (pair >= 0) times.push(browser.lastMs)
    }
  }
  const [without = [], within = []] = sides.map(({ times }) => times)
  const ratios = within.map((ms, pair) => ms / (without[pair] ?? Number.NaN))
  return { withoutMs: medianOf(without), withMs: medianOf(within), ratio: medianOf(ratios) }
}

export async function timeWrites(visit: Visit, pairs: number, { project, dir }: Place): Promise<Timing> {
  const plain = await copyWithoutWorld(project, join(dir, visit.name))
  return GalleryNetwork.with({ project: plain, dir: join(dir, 'without'), nodes: 1 }, (without) =>
    GalleryNetwork.with({ project, dir: join(dir, 'with'), nodes: 1 }, (within) =>
      timePairs(visit, [without, within], pairs)
    )
  )
}
