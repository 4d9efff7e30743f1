/**
 * Fuzzes the real ports of a node that it starts itself. See docs/development/faults.md.
 *
 * A round sends one kind of distortion to every message of every layer, in an order that the seed gives, while an
 * honest user keeps the node busy. Then the node is judged. One that has failed is replaced, so that the run goes on.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Build } from '../../chaos/build.ts'
import { HOST } from '../../helpers/ports.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'
import { Random } from '../../sim/random.ts'
import { DISTORTIONS, KINDS, type Kind, leave, send } from './conduct.ts'
import { type Call, Judge } from './judge.ts'
import { Caller, type Layer } from './layer.ts'
import { findPeerLayers } from './peer-layers.ts'
import { Closed } from './pipe.ts'
import { Subject } from './subject.ts'
import { USER_LAYERS } from './user-layers.ts'

/** Callers at one time. A flood comes alone, so that the node reads all of it before its timeouts. */
const AT_ONCE: Record<Kind, number> = { mutate: 8, repeat: 1, fill: 1, stall: 16, crowd: 60 }
/** The time to pass the layers below. */
const OPEN_MS = 5000
const BRIEF_STAYS_MS = [0, 5, 100]

export interface Effort {
  /** How many callers each message gets in a round. */
  callers: Record<Kind, number>
  floodBytes: number
  /** How long a flood or a stalled caller may stay. It shows most when it outlasts the node's timeouts. */
  stayMs: number
}

export const FULL_EFFORT: Effort = {
  callers: { mutate: 20, repeat: 2, fill: 2, stall: 3, crowd: 120 },
  floodBytes: 8_000_000,
  stayMs: 20_000
}

export interface PortFuzzOptions {
  build: Build
  /** For the nodes' directories. */
  dir: string
  seed: number
  effort: Effort
  /** The kinds of the rounds, in turn. */
  kinds?: readonly Kind[]
  /** Only the layers whose names match. */
  layers?: RegExp
  /** Asked before each round, with the number of rounds so far. */
  isOver(rounds: number): boolean
  onRound?(round: Round): void
}

export interface Round {
  kind: Kind
  /** What each caller did, with the times at which it came and left. */
  calls: Call[]
  findings: string[]
  /** The figures that the node was judged by. */
  summary: string
  /** The node's directory. */
  dir: string
}

/** One message of one layer. */
interface Spot {
  layer: Layer
  step: number
}

const timeOut = (ms: number, error: Error): Promise<never> =>
  delay(ms, null, { ref: false }).then(() => Promise.reject(error))

/** Talks honestly at each layer. A layer that does not answer would be fuzzed in vain, so that is an error. */
async function findSpots(subject: Subject, only: RegExp): Promise<Spot[]> {
  const layers = [...(await findPeerLayers(new Caller(subject, 0))), ...USER_LAYERS].filter(({ name }) =>
    only.test(name)
  )
  if (layers.length === 0) throw new Error(`no layer matches ${only}`)
  const spots: Spot[] = []
  for (const [index, layer] of layers.entries()) {
    // A multiple of three says hello.
    const caller = new Caller(subject, 3 * index)
    const talk = async (): Promise<void> => {
      const { pipe, messages } = await layer.open(caller)
      for (const { body, frame } of messages) await pipe.write(frame(body))
      if (layer.answer !== undefined) await (layer.answer === '' ? pipe.read(1) : pipe.readThrough(layer.answer))
      spots.push(...messages.map((_, step) => ({ layer, step })))
    }
    await Promise.race([talk(), timeOut(PATIENCE_MS, new Error('no answer'))])
      .catch((cause: Error) =>
        Promise.reject(new Error(`the honest talk fails at "${layer.name}": ${cause.message}`, { cause }))
      )
      .finally(() => caller.socket?.destroy())
  }
  return spots
}

/** Resolves when the caller has sent all. It may stay longer, which `left` tells. `isMissed`: the node was silent. */
async function play(
  caller: Caller,
  spot: Spot,
  kind: Kind,
  effort: Effort,
  random: Random
): Promise<{ left: Promise<Call>; isMissed: boolean }> {
  const cameMs = Date.now()
  const how = random.pick(['close', 'close', 'reset', 'half-close'] as const)
  const staysLong = kind !== 'mutate' && kind !== 'crowd' && random.chance(0.9)
  const stayMs = staysLong ? effort.stayMs : random.pick(BRIEF_STAYS_MS)
  let did: string | null = null
  try {
    const { pipe, messages } = await Promise.race([spot.layer.open(caller), timeOut(OPEN_MS, new Closed())])
    for (const { body, frame } of messages.slice(0, spot.step)) await send({ pipe, caller }, frame(body))
    const [chosen, ...rest] = messages.slice(spot.step)
    did = await DISTORTIONS[kind]({ caller, pipe, messages: [chosen!, ...rest], random, floodBytes: effort.floodBytes })
  } catch (error) {
    if (!(error instanceof Closed)) throw error
  }
  const words = `${spot.layer.name}, message ${spot.step + 1}: ${did ?? 'not reached'}; ${how} within ${stayMs} ms`
  const isMissed = did === null && Date.now() - cameMs >= OPEN_MS
  const sentMs = Date.now()
  const left = leave(caller, how, did === null ? 0 : stayMs)
  return { left: left.then(() => ({ words, isReached: did !== null, cameMs, sentMs, leftMs: Date.now() })), isMissed }
}

/** A node delays newcomers only while users wait for answers. */
async function keepBusy({ ports, node }: Subject, signal: AbortSignal): Promise<void> {
  while (!signal.aborted && node.isRunning) {
    const url = `http://${HOST}:${ports.pubport}/v1/request`
    await fetch(url, {
      method: 'POST',
      body: 'busy',
      headers: { connection: 'close' },
      signal: AbortSignal.timeout(OPEN_MS)
    })
      .then((response) => response.arrayBuffer())
      .catch(() => {})
    await delay(400)
  }
}

async function playRound(subject: Subject, spots: Spot[], kind: Kind, effort: Effort, random: Random): Promise<Call[]> {
  const first = random.between(0, 60_000)
  const deal = (some: Spot[]): Spot[] => some.flatMap((spot) => Array<Spot>(effort.callers[kind]).fill(spot))
  // A crowd comes to one layer at a time. The queues that it is to meet stand before the protocols.
  const gates = spots.filter(({ layer, step }) => step === 0 && !layer.name.startsWith('protocol /'))
  const deck = (kind === 'crowd' ? deal(random.shuffle(gates)) : random.shuffle(deal(spots))).map((spot, index) => ({
    spot,
    number: first + index,
    random: new Random(random.between(0, 2 ** 32))
  }))
  const over = new AbortController()
  const busy = keepBusy(subject, over.signal)
  const calls: Promise<Call>[] = []
  let missedInARow = 0
  subject.restless = 0
  // A node that lets nobody in any more, or never rests, is judged at once.
  const isLost = (): boolean => !subject.node.isRunning || missedInARow >= 4 || subject.restless >= 3
  const work = async (): Promise<void> => {
    for (let next = deck.pop(); next !== undefined && !isLost(); next = deck.pop()) {
      const { left, isMissed } = await play(new Caller(subject, next.number), next.spot, kind, effort, next.random)
      calls.push(left)
      missedInARow = isMissed ? missedInARow + 1 / AT_ONCE[kind] : 0
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE[kind] }, work)).finally(() => over.abort())
  await busy
  return Promise.all(calls)
}

export async function fuzzPorts(options: PortFuzzOptions): Promise<Round[]> {
  const { build, dir, seed, effort, kinds = KINDS, layers = /./ } = options
  const random = new Random(seed)
  const rounds: Round[] = []
  while (!options.isOver(rounds.length)) {
    const subject = await Subject.start(build, join(dir, `from-round-${rounds.length + 1}`))
    try {
      const spots = await findSpots(subject, layers)
      const judge = await Judge.of(subject)
      do {
        const kind = kinds[rounds.length % kinds.length] as Kind
        const calls = await playRound(subject, spots, kind, effort, random)
        const round = { kind, calls, dir: subject.node.dir, ...(await judge.judge(calls)) }
        rounds.push(round)
        options.onRound?.(round)
      } while (rounds.at(-1)?.findings.length === 0 && !options.isOver(rounds.length))
    } finally {
      await subject.node.kill()
    }
  }
  return rounds
}
