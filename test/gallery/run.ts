/** Takes one installed program through the tour, bare and replicated, and judges it. */
import { join } from 'node:path'
import { messageOf } from '../../src/base/util/thrown.ts'
import { withBareProgram } from './bare.ts'
import { Browser } from './browser.ts'
import { GalleryNetwork, type Unrest } from './network.ts'
import type { Site } from './site.ts'
import { findOpenings } from './stranger.ts'
import { type Timing, timePage } from './timing.ts'
import { compareTours, type Plan, type Tour, takeTour } from './tour.ts'
import type { Visit } from './visit.ts'

export interface Place extends Plan {
  project: string
  /** An empty folder for the copies and the nodes. */
  dir: string
}

export interface Outcome extends Pick<Tour, 'acknowledged' | 'failed' | 'lost'> {
  /** Why the program does not count as working. */
  faults: string[]
  /** Over the whole visit. */
  unrest: Unrest
  /** Only for a program that works. */
  timing?: Timing
}

/** Keeps the program running during `use`. @throws if the visit fails, which is then no fault of hp-p2p */
export function visitBare<T>(visit: Visit, place: Place, use: (tour: Tour, site: Site) => Promise<T>): Promise<T> {
  return withBareProgram(place.project, join(place.dir, 'bare'), async (site) => {
    const tour = await takeTour(visit, site, place)
    const failed = tour.steps.find(({ error }) => error !== null)
    if (failed !== undefined) throw new Error(`the bare program fails: ${failed.name}: ${failed.error}`)
    if (tour.lost?.length !== 0) throw new Error(`the bare program does not show ${tour.lost?.join(', ')}`)
    const openings = await findOpenings(visit, site.originOf(0))
    if (openings.length > 0) throw new Error(`at the bare program, ${openings.join(', and ')}`)
    return await use(tour, site)
  })
}

async function judge(bare: Tour, tour: Tour, network: GalleryNetwork): Promise<Outcome> {
  const { acknowledged, failed, lost } = tour
  const faults = compareTours(bare, tour)
  if (lost !== null && lost.length > 0) faults.unshift(`acknowledged and lost: ${lost.join(', ')}`)
  if (!(await network.hasOneState())) faults.push('the nodes end with different states')
  const unrest = network.countUnrest()
  const { differences, copies } = network.during ?? unrest
  if (unrest.differences > differences || unrest.copies > copies)
    faults.push(
      `after the faults, ${unrest.differences - differences} results differed and ${unrest.copies - copies} states were copied`
    )
  if (faults.length > 0) faults.push(...(await network.describeDifferences()))
  return { acknowledged, failed, lost, faults, unrest }
}

/** @param pairs how often a page is timed at both */
export function visitBoth(visit: Visit, place: Place, nodes: number, pairs = 0): Promise<Outcome> {
  return visitBare(visit, { ...place, onStep: undefined }, (bare, site) =>
    GalleryNetwork.with({ ...place, dir: join(place.dir, 'net'), nodes }, async (network) => {
      const tour = await takeTour(visit, network, place)
      const outcome = await judge(bare, tour, network)
      outcome.faults.push(...(await findOpenings(visit, network.originOf(0))))
      if (outcome.faults.length > 0 || pairs === 0) return outcome
      const atBare = new Browser(site.originOf(0), bare.session)
      try {
        outcome.timing = await timePage(visit, [atBare, new Browser(network.originOf(0), tour.session)], pairs)
      } catch (error) {
        outcome.faults.push(`the timed page: ${messageOf(error)}`)
      }
      return outcome
    })
  )
}
