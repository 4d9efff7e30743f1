/** Takes one installed program through the tour, bare and replicated, and judges it. */
import { join } from 'node:path'
import { messageOf } from '../../src/base/thrown.js'
import { runCli } from '../helpers/cli.js'
import { withBareProgram } from './bare.js'
import { GalleryNetwork, type Unrest } from './network.js'
import { compareTours, type Step, type Tour, takeTour } from './tour.js'
import type { Visit } from './visit.js'

const CHECK_TIMEOUT_MS = 900_000

export interface Place {
  project: string
  /** An empty folder for the copies and the nodes. */
  dir: string
  onStep?: ((step: Step) => void) | undefined
}

export interface Outcome extends Pick<Tour, 'acknowledged' | 'lost'> {
  /** Why the program does not count as working. */
  faults: string[]
  /** Over the whole visit. */
  unrest: Unrest
  serversKilled: number
}

/** @throws if the visit fails, which is then no fault of hp-p2p */
export async function visitBare(visit: Visit, { project, dir, onStep }: Place): Promise<Tour> {
  const tour = await withBareProgram(project, join(dir, 'bare'), (site) => takeTour(visit, site, onStep))
  const failed = tour.steps.find(({ error }) => error !== null)
  if (failed !== undefined) throw new Error(`the bare program fails: ${failed.name}: ${failed.error}`)
  if (tour.lost?.length !== 0) throw new Error(`the bare program does not show ${tour.lost?.join(', ')}`)
  return tour
}

export function visitNetwork(
  visit: Visit,
  bare: Tour,
  nodes: number,
  { project, dir, onStep }: Place
): Promise<Outcome> {
  return GalleryNetwork.with({ project, dir: join(dir, 'net'), nodes }, async (network) => {
    const tour = await takeTour(visit, network, onStep)
    const { acknowledged, lost } = tour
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
    return { acknowledged, lost, faults, unrest, serversKilled: network.serversKilled }
  })
}

export interface Checked {
  isPassed: boolean
  printed: string
}

/** Runs `hp-p2p check` with the samples of the contract.json. */
export async function checkProject(project: string, rounds?: number): Promise<Checked> {
  const args = ['check', project, ...(rounds === undefined ? [] : ['--rounds', String(rounds)])]
  const { code, stdout, stderr } = await runCli(args, CHECK_TIMEOUT_MS).catch((error: unknown) => {
    throw new Error(`check did not end by itself: ${messageOf(error)}`)
  })
  return { isPassed: code === 0, printed: (stdout + stderr).trim() }
}
