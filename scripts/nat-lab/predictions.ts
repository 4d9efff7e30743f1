/**
 * Tests what the nodes predict about their network. It records their verdicts, then stops or removes each node in turn,
 * and compares them with what happens to a request. A false alarm is a fault, as is a missed one. Only a network with
 * nodes of another build may answer that something is not known.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { adminPost, adminRequest, type NodeStatus, type Resilience } from '../../src/operator/admin-api/index.ts'
import { readJson, type Story } from './story.ts'
import type { Machine } from './topology.ts'

/** A halt shows only as the lack of an answer. Where a node expects one, the lab waits longer. */
const HALT_S = 15
const ANSWER_S = 90
/** Peers report a change of their links within three seconds. */
const SETTLED_MS = 4000

type Forecast = 'halts' | 'goes on' | 'unknown'
/** Each forecast, by who has made it. */
type Forecasts = Map<string, Forecast>

export interface Tally {
  trials: number
  halts: number
  forecasts: number
  unknown: number
}

export class Predictions {
  readonly #story: Story
  readonly #faults: string[] = []
  readonly #tally: Tally = { trials: 0, halts: 0, forecasts: 0, unknown: 0 }

  constructor(story: Story) {
    this.#story = story
  }

  get #validators(): Machine[] {
    return this.#story.running.filter(({ isObserver }) => !isObserver)
  }

  /** Rejects with all wrong predictions. The network may be halted for good afterwards. */
  async check(): Promise<Tally> {
    try {
      for (const machine of this.#story.running) await this.#stop(machine)
      await this.#removeEach()
    } catch (error) {
      this.#faults.push((error as Error).message)
    }
    if (this.#faults.length > 0) throw new Error(this.#faults.join('\n'))
    return this.#tally
  }

  async #stop(machine: Machine): Promise<void> {
    const story = this.#story
    const key = story.keyOf(machine)
    const forecasts = await this.#record(({ needs, mayNeed }) => {
      if (needs.some(({ publicKey }) => publicKey === key)) return 'halts'
      return mayNeed.includes(key) ? 'unknown' : 'goes on'
    })
    const printed = await story.stop(machine)
    // A lone validator's operator needs no warning.
    if (!story.isOfOtherBuild(machine) && this.#validators.length > 0)
      forecasts.set('`stop`', readForecast(printed, /no\s+ledger\s+closes/))
    await this.#compare(`${machine.name} stops`, forecasts, this.#validators)
    if (story.topology.event?.name === machine.name) await story.checkPaths()
    await story.start(machine, 'run', machine.name)
  }

  /** A halt after a removal cannot be undone, so the removals that are said to cause one come last. */
  async #removeEach(): Promise<void> {
    if (this.#validators.length < 2) return
    const verdicts = [...(await this.#settle()).values()]
    const isFatal = (machine: Machine): number =>
      Number(verdicts.some((each) => each?.unremovable.includes(this.#story.keyOf(machine))))
    for (const machine of this.#validators.reverse().sort((a, b) => isFatal(a) - isFatal(b))) {
      if (!(await this.#remove(machine))) return
      await this.#addAgain(machine)
    }
  }

  /** Returns true if the network goes on. */
  async #remove(machine: Machine): Promise<boolean> {
    const story = this.#story
    const key = story.keyOf(machine)
    const forecasts = await this.#record(({ unremovable, unreported }) => {
      if (unremovable.includes(key)) return 'halts'
      return unreported.length > 0 ? 'unknown' : 'goes on'
    })
    const guarded = this.#validators.filter((each) => !story.isOfOtherBuild(each)).map(({ name }) => name)
    if (guarded[0] !== undefined) {
      const { printed } = await story.type(guarded[0], 'unl', 'remove', ...guarded, key, '--json')
      const { nodes } = readJson<{ nodes: { dir: string; error: string | null; notes: string[] }[] }>(printed)
      for (const { dir, error, notes } of nodes)
        forecasts.set(`\`unl remove\` on ${dir}`, readForecast([error, ...notes].join(' '), /would halt/))
    }
    for (const each of this.#validators)
      await adminPost(story.dirOf(each), '/v1/wishes', { wish: { kind: 'remove-validator', key }, force: true })
    const staying = this.#validators.filter((each) => each !== machine)
    // Where the removal cuts the paths, some may never learn of it.
    await story.waitFor(`the removal of ${machine.name}`, async () =>
      (await this.#countValidators(staying)).includes(staying.length)
    )
    await delay(SETTLED_MS)
    return await this.#compare(`${machine.name} is removed`, forecasts, staying)
  }

  async #addAgain(machine: Machine): Promise<void> {
    const story = this.#story
    const all = this.#validators
    const publicKey = story.keyOf(machine)
    const staying = all.filter((each) => each !== machine)
    if (story.topology.isClosed) {
      const host = staying[0] as Machine
      await story.succeed(host, 'peers', 'admit', host.name, publicKey)
    }
    const asked = new Set(staying)
    await story.waitFor(`${machine.name} to be a validator again`, async () => {
      // A node refuses the approval until the candidate is connected and in sync.
      for (const each of asked)
        await adminPost(story.dirOf(each), '/v1/wishes', { wish: { kind: 'add-validator', key: publicKey } }).then(
          () => asked.delete(each),
          () => {}
        )
      return (await this.#countValidators(all)).every((count) => count === all.length)
    })
  }

  #countValidators(machines: Machine[]): Promise<number[]> {
    const count = async (machine: Machine) => (await adminRequest(this.#story.dirOf(machine), '/v1/status')).quorum
    return Promise.all(machines.map(async (machine) => (await count(machine)).validators))
  }

  async #record(read: (verdict: Resilience) => Forecast): Promise<Forecasts> {
    const forecasts: Forecasts = new Map()
    for (const [name, verdict] of await this.#settle())
      if (verdict) forecasts.set(`\`status\` on ${name}`, read(verdict))
    return forecasts
  }

  /** Waits until all paths are in use, all validators vote, and the verdicts have stopped changing. */
  async #settle(): Promise<Map<string, Resilience | undefined>> {
    const story = this.#story
    await story.checkPaths()
    let last = { text: '', sinceMs: 0 }
    const isWell = (status: NodeStatus | null): boolean =>
      status?.sync === 'synced' &&
      status.notVoting?.length === 0 &&
      status.resilience?.closes !== false &&
      (story.isMixed || (status.resilience?.unreported.length ?? 0) === 0)
    return await story.waitFor('settled verdicts', async () => {
      const { running } = story
      const statuses = await Promise.all(running.map((machine) => story.status(machine)))
      const text = statuses.every(isWell) ? JSON.stringify(statuses.map((status) => status?.resilience)) : ''
      if (text === '' || text !== last.text) last = { text, sinceMs: performance.now() }
      if (performance.now() - last.sinceMs < SETTLED_MS) return null
      return new Map(running.map(({ name }, index) => [name, statuses[index]?.resilience]))
    })
  }

  /** Returns true if one of the validators answers a request. */
  async #compare(event: string, forecasts: Forecasts, validators: Machine[]): Promise<boolean> {
    const story = this.#story
    const said = [...forecasts.values()]
    const endMs = performance.now() + 1000 * (said.includes('goes on') ? ANSWER_S : HALT_S)
    let goesOn = false
    while (!goesOn && validators.length > 0 && performance.now() < endMs) {
      goesOn = (await Promise.all(validators.map(({ name }) => story.isAnswered(name, HALT_S)))).includes(true)
      if (!goesOn) await delay(1000)
    }
    for (const [who, forecast] of forecasts) {
      if (forecast === 'unknown' && !story.isMixed) this.#faults.push(`${who} does not know what happens if ${event}`)
      if (forecast === 'halts' && goesOn) this.#faults.push(`false alarm of ${who}: ${event}, and ledgers close`)
      if (forecast === 'goes on' && !goesOn) this.#faults.push(`no warning of ${who}: ${event}, and the network halts`)
    }
    this.#tally.trials++
    this.#tally.halts += Number(!goesOn)
    this.#tally.forecasts += said.length
    this.#tally.unknown += said.filter((forecast) => forecast === 'unknown').length
    return goesOn
  }
}

function readForecast(printed: string, alarm: RegExp): Forecast {
  if (alarm.test(printed)) return 'halts'
  return /not\s+known/.test(printed) ? 'unknown' : 'goes on'
}
