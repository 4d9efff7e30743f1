/**
 * Only times a program's page: bare, and at one validator of each build. All run at once and take turns, so that they
 * meet the same load, hold the same notes, and have served the same number of requests.
 */
import { join } from 'node:path'
import { withBareProgram } from './bare.ts'
import { Browser, Session } from './browser.ts'
import { GalleryNetwork } from './network.ts'
import type { Place } from './run.ts'
import type { Site } from './site.ts'
import { inTurn, medianOf } from './timing.ts'
import { noteOf, type Visit } from './visit.ts'

/** The runtimes compile their hot code in these rounds. A slow page gets fewer, and needs fewer. */
const WARM_UP = { least: 5, most: 300, ms: 4000 }
/** Each may restart the server for reads. */
const ROUNDS_AFTER_WRITE = 5

export interface Sample {
  medianMs: number
  pages: number
  /** How many of the pages went through a ledger. */
  ledgers: number
}

export interface PageTimes {
  steady: Sample
  afterWrite: Sample
}

interface Page {
  ms: number
  tookLedger: boolean
}

const summarize = (pages: Page[]): Sample => ({
  medianMs: medianOf(pages.map(({ ms }) => ms)),
  pages: pages.length,
  ledgers: pages.filter(({ tookLedger }) => tookLedger).length
})

/** A reader and a writer at one site. They share the account, since most programs have only one. */
class Visitors {
  private readonly visit: Visit
  readonly #reader: Browser
  readonly #writer: Browser
  #notes = 0

  constructor(visit: Visit, site: Site) {
    this.visit = visit
    this.#reader = new Browser(site.originOf(0), new Session(true))
    this.#writer = new Browser(site.originOf(0), new Session(true))
  }

  async begin(notes: number): Promise<void> {
    await this.visit.begin?.(this.#reader)
    this.#writer.session.copy(this.#reader.session)
    while (this.#notes < notes) await this.write()
  }

  async write(): Promise<void> {
    await this.visit.write(this.#writer, noteOf(++this.#notes))
  }

  /** @throws if the page is out of date, since its time would then mean nothing */
  async read(): Promise<Page> {
    const { waitedMs, ledgers } = this.#reader
    const note = noteOf(this.#notes)
    if (!(await this.visit.list(this.#reader)).includes(note)) throw new Error(`${this.#reader.origin} lacks ${note}`)
    return { ms: this.#reader.waitedMs - waitedMs, tookLedger: this.#reader.ledgers > ledgers }
  }
}

async function timeSites(visit: Visit, sites: Site[], notes: number, pairs: number): Promise<PageTimes[]> {
  const sides = sites.map((site) => ({
    visitors: new Visitors(visit, site),
    steady: [] as Page[],
    after: [] as Page[]
  }))
  for (const { visitors } of sides) {
    await visitors.begin(notes)
    // This starts the server for reads.
    await visitors.read()
  }
  const endMs = performance.now() + WARM_UP.ms
  for (let round = 0; round < WARM_UP.least || (round < WARM_UP.most && performance.now() < endMs); round++)
    for (const { visitors } of sides) await visitors.read()
  for (let round = 0; round < pairs; round++)
    for (const { visitors, steady } of inTurn(sides, round)) steady.push(await visitors.read())
  for (let round = 0; round < ROUNDS_AFTER_WRITE; round++) {
    for (const { visitors, after } of inTurn(sides, round)) {
      await visitors.write()
      after.push(await visitors.read())
    }
  }
  return sides.map(({ steady, after }) => ({ steady: summarize(steady), afterWrite: summarize(after) }))
}

/**
 * Returns the times of the bare program, and then those of each build.
 *
 * @param checkouts built checkouts of hp-p2p, with undefined for this one
 */
export function timePages(
  visit: Visit,
  place: Place & { files?: number },
  checkouts: (string | undefined)[],
  pairs: number
): Promise<PageTimes[]> {
  const addNode = async (sites: Site[]): Promise<PageTimes[]> => {
    const index = sites.length - 1
    if (index === checkouts.length) return await timeSites(visit, sites, place.writes, pairs)
    const options = { ...place, dir: join(place.dir, `net${index}`), nodes: 1, checkout: checkouts[index] }
    return await GalleryNetwork.with(options, async (network) => {
      const times = await addNode([...sites, network])
      network.expectAgreedWorld()
      return times
    })
  }
  return withBareProgram(place.project, join(place.dir, 'bare'), (bare) => addNode([bare]))
}
