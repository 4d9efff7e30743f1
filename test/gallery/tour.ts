/** The one order of steps and faults that every program goes through. */
import { createHash } from 'node:crypto'
import { messageOf } from '../../src/base/util/thrown.ts'
import { Browser, Session } from './browser.ts'
import type { Site } from './site.ts'
import { noteOf, type Visit } from './visit.ts'

export const NODES = 4
/** The faults and what follows them take this many writes. */
export const WRITES_MIN = 13
/** A program that has failed this often is not taken through the rest of its writes, since each may take a timeout. */
const FAILURES_MAX = 8
const NOTE = /note-\d+/g
/** 1.5 MB that no compression shrinks. */
const FILE = createHash('shake256', { outputLength: 1_500_000 }).update('gallery').digest()

export interface Step {
  name: string
  /** The exchanges and what was read, which must be the same at the bare program and at a network. */
  seen: string
  error: string | null
}

export interface Tour {
  steps: Step[]
  /** The writes and uploads that the program has acknowledged. */
  acknowledged: number
  /** Those that it has not acknowledged, as with the error `void`. */
  failed: number
  /** The acknowledged ones that a node lacks at the end. It is null if a node could not be read. */
  lost: string[] | null
  /** Still logged in. */
  session: Session
}

export interface Plan {
  /** Without the upload. */
  writes: number
  /** Seconds for a request on a slow machine. The limits of the nodes and the visitor's patience grow with it. */
  timeout?: number | undefined
  onStep?: ((step: Step) => void) | undefined
}

class Tourist {
  private readonly visit: Visit
  private readonly site: Site
  private readonly session: Session
  private readonly onStep: (step: Step) => void
  readonly steps: Step[] = []
  readonly acknowledged: string[] = []
  failed = 0
  #notes = 0

  constructor(visit: Visit, site: Site, session: Session, onStep: (step: Step) => void) {
    this.visit = visit
    this.site = site
    this.session = session
    this.onStep = onStep
  }

  /** A failed step does not end the tour, so that what was acknowledged before it is still looked for. */
  async #step(what: string, node: number, act: (browser: Browser) => Promise<unknown>): Promise<boolean> {
    const step: Step = { name: `${what} at node ${node + 1}`, seen: '', error: null }
    this.steps.push(step)
    const open = () => new Browser(this.site.originOf(node), this.session)
    let browser = open()
    await act(browser)
      .catch(async (error: unknown) => {
        if (!browser.seen.at(-1)?.includes(` ${this.visit.loggedOutStatus} `)) throw error
        await this.visit.begin?.(browser)
        browser = open()
        await act(browser)
      })
      .catch((error: unknown) => {
        step.error = messageOf(error)
      })
    step.seen = browser.seen.join(', ')
    this.onStep(step)
    return step.error === null
  }

  begin(node: number): Promise<boolean> {
    return this.#step('begin', node, async (browser) => this.visit.begin?.(browser))
  }

  /** Writes one note at each of these nodes, all at once. */
  async write(...nodes: number[]): Promise<void> {
    const writeAt = async (node: number) => {
      const note = noteOf(++this.#notes)
      const isDone = await this.#step(`write ${note}`, node, (browser) => this.visit.write(browser, note))
      if (isDone) this.acknowledged.push(note)
      else this.failed++
    }
    if (this.site.takesWritesAtOnce) await Promise.all(nodes.map(writeAt))
    else for (const node of nodes) await writeAt(node)
  }

  async upload(node: number): Promise<void> {
    const { file } = this.visit
    if (file === undefined) return
    if (await this.#step('upload', node, (browser) => file.upload(browser, FILE))) this.acknowledged.push('the file')
    else this.failed++
  }

  /** Returns what was acknowledged and is not there, or null if the node cannot be read. */
  async read(node: number): Promise<string[] | null> {
    const found = new Set<string>()
    const isListed = await this.#step('list', node, async (browser) => {
      for (const note of (await this.visit.list(browser)).match(NOTE) ?? []) found.add(note)
      browser.seen.push([...found].sort().join(' '))
    })
    if (this.acknowledged.includes('the file'))
      await this.#step('download', node, async (browser) => {
        if (!(await this.visit.file?.download(browser))?.equals(FILE)) throw new Error('the file has other bytes')
        found.add('the file')
      })
    return isListed || this.acknowledged.length === 0 ? this.acknowledged.filter((name) => !found.has(name)) : null
  }
}

export async function takeTour(visit: Visit, site: Site, { writes, timeout, onStep = () => {} }: Plan): Promise<Tour> {
  const session = new Session(timeout !== undefined)
  const tourist = new Tourist(visit, site, session, onStep)
  const { steps } = tourist
  if (!(await tourist.begin(0))) return { steps, session, acknowledged: 0, failed: 0, lost: [] }
  await site.settle()
  await tourist.write(1)
  await tourist.upload(2)
  await site.settle()
  await tourist.read(0)

  // The node dies right after it has acknowledged a write. The three others must then all agree.
  await tourist.write(3)
  await site.killNode(3)
  await tourist.write(0)
  await site.startNode(3)
  await tourist.write(3)

  await tourist.write(1)
  await site.killServer(1)
  await tourist.write(1)
  await tourist.write(2)
  await site.settle()
  // A server that has started alone may first differ in a page that goes through a ledger. All servers then restart.
  await tourist.read(0)

  await site.expectCalm()
  await tourist.write(0, 1, 2, 3)
  await tourist.write(3)
  await tourist.write(1)
  for (let left = writes - WRITES_MIN; left > 0 && tourist.failed < FAILURES_MAX; left -= NODES)
    await tourist.write(...Array(Math.min(left, NODES)).keys())

  await site.settle()
  const lacking: (string[] | null)[] = []
  for (let node = 0; node < NODES; node++) lacking.push(await tourist.read(node))
  const lost = lacking.every((names) => names !== null) ? [...new Set(lacking.flat())] : null
  return { steps, session, acknowledged: tourist.acknowledged.length, failed: tourist.failed, lost }
}

/** Says where a tour has gone otherwise than at the bare program. */
export function compareTours(bare: Tour, replicated: Tour): string[] {
  // After a failed step, the two have different data.
  const failedAt = replicated.steps.findIndex(({ error }) => error !== null)
  return replicated.steps.flatMap(({ name, seen, error }, index) => {
    const expected = bare.steps[index]?.seen
    if (error !== null) return `${name}: ${error}`
    return seen === expected || (failedAt >= 0 && index > failedAt)
      ? []
      : `${name}: saw ${seen}; the bare program gave ${expected}`
  })
}
