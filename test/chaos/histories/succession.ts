/**
 * The variant `succession`: a network with a long past loses all of its validators, one after another, as "Replace a
 * validator" of docs/operation.md says. The seed chooses their order, and kills newcomers while they fetch. Their
 * backfill is held until they vote. After a long past, the run fails unless each has voted without the old ledgers, and
 * was then killed with only a part of them.
 */

import { execFile } from 'node:child_process'
import { mkdtemp, readFile, realpath, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { contractPaths } from '../../../src/config/index.ts'
import { SHORT_HISTORY } from '../../../src/governance/join/quick-start.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { NO_ROOM_FOR_HISTORY } from '../../helpers/held-backfill.ts'
import { NodeProcess } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { Random } from '../../sim/random.ts'
import { type Build, OWN_BUILD } from '../build.ts'
import { Timeline } from '../timeline.ts'
import type { Finding } from './model.ts'
import type { HistoryOptions, HistoryOutcome } from './run.ts'
import { writeRegister } from './variants.ts'
import { Witness } from './witness.ts'

const PATIENCE_MS = 900_000
/** More than any window by which a node fetches, caches, searches or keeps ledgers. */
const PAST_LEDGERS = SHORT_HISTORY + 200
const WRITES_BETWEEN = 10

export async function runSuccession(options: HistoryOptions): Promise<HistoryOutcome> {
  const dir = await realpath(await mkdtemp(join(tmpdir(), `hp-succession-${options.seed}-`)))
  const run = new Succession(options, options.build ?? OWN_BUILD, dir)
  const error = await run.play().catch((caught: Error) => caught)
  await Promise.all(run.started.map((node) => node.stop()))
  const { findings, faults, witness, timeline } = run
  const isKept = error !== null || findings.length > 0
  if (isKept) await writeFile(join(dir, 'timeline.txt'), [...timeline.lines, error?.stack ?? ''].join('\n'))
  else await rm(dir, { recursive: true, force: true })
  const histories = [{ calls: witness.calls, finals: [], order: [] }]
  return { histories, visits: [], webhooks: [], findings, error, faults, moves: 0, keptIn: isKept ? dir : null }
}

class Succession {
  private readonly options: HistoryOptions
  private readonly build: Build
  private readonly dir: string
  readonly started: NodeProcess[] = []
  readonly findings: Finding[] = []
  readonly faults = new Map<string, number>()
  readonly timeline: Timeline
  readonly witness: Witness
  readonly #random: Random
  #validators: NodeProcess[] = []

  constructor(options: HistoryOptions, build: Build, dir: string) {
    this.options = options
    this.build = build
    this.dir = dir
    this.timeline = new Timeline(options.onLine)
    this.#random = new Random(options.seed)
    this.witness = new Witness(build, new Random(options.seed), PATIENCE_MS)
  }

  async play(): Promise<null> {
    const { options, witness } = this
    const count = options.override?.validators ?? this.#random.pick([1, 4, 4])
    const project = join(this.dir, 'register')
    await writeRegister(project, options.variant, this.build)
    const founder = await this.#create('new', '--binary', project)
    this.#validators = [founder]
    await witness.begin(founder)
    while ((await founder.waitFor('its status', () => true, PATIENCE_MS)).seq < (options.ledgers ?? PAST_LEDGERS))
      await witness.write(founder, 100)
    this.timeline.tell(`${witness.calls.length} requests are answered; the network grows to ${count} validators`)
    while (this.#validators.length < count) await this.#add()
    for (const old of this.#random.shuffle([...this.#validators])) {
      await witness.write(old, WRITES_BETWEEN)
      await this.#remove(old, await this.#add())
    }
    await witness.write(this.#random.pick(this.#validators), WRITES_BETWEEN)
    // A subscriber makes a node fetch what it lacks, so the stores are read first.
    for (const node of this.#validators) {
      await this.#untilFetched(node)
      const listed = await this.#command('requests', node.dir, '--count', '1000000', '--json')
      this.findings.push(...witness.checkAnswers(node, JSON.parse(listed)))
    }
    for (const node of this.#validators)
      this.findings.push(...(await witness.checkEvents(node)), ...(await witness.checkReceipts(node)))
    for (const { words } of this.findings) this.timeline.tell(words)
    return null
  }

  async #add(): Promise<NodeProcess> {
    const hosts = this.#random.shuffle([...this.#validators])
    const address = `${HOST}:${hosts[0]?.ports.peerport}`
    const invitation = await this.#command('invite', ...hosts.map(({ dir }) => dir), '--address', address)
    const node = await this.#create('join', invitation.trim(), '--no-start')
    if (this.#random.chance(0.5)) {
      await delay(this.#random.between(0, 2000))
      await node.kill()
      await node.start()
      this.#count('kill', node)
    }
    await node.waitFor('its admission', ({ role, sync }) => role === 'validator' && sync === 'synced', PATIENCE_MS)
    await this.#killDuringBackfill(node)
    await node.waitFor('its return', ({ sync }) => sync === 'synced', PATIENCE_MS)
    this.#validators.push(node)
    this.#count('join', node)
    return node
  }

  async #killDuringBackfill(node: NodeProcess): Promise<void> {
    const { outputsAwaited } = await node.waitFor('its status', () => true, PATIENCE_MS)
    node.nodeFlags = []
    const atVote = await this.#killAndCountAwaited(node)
    const left = this.#random.between(Math.floor(0.5 * outputsAwaited), Math.floor(0.8 * outputsAwaited))
    await node.waitFor('some history', (now) => now.outputsAwaited <= left, PATIENCE_MS)
    const atKill = await this.#killAndCountAwaited(node)
    const isMidway = 0 < atKill && atKill < atVote
    this.#count(atVote > 0 ? 'kill before the backfill' : 'kill', node)
    this.#count(isMidway ? 'kill during the backfill' : 'kill', node)
    const words = `${atVote} old ledgers were awaited at the first vote, and ${atKill} at the next kill`
    this.timeline.tell(words)
    // Another build may be of a release without a backfill.
    if (this.build === OWN_BUILD && this.witness.lastSeq > SHORT_HISTORY && !isMidway) throw new Error(words)
  }

  /** Restarts the node, and returns how many ledgers its store awaited in between. */
  async #killAndCountAwaited(node: NodeProcess): Promise<number> {
    await node.kill()
    const { awaitedBefore = 1 } = JSON.parse(await this.#command('ledger', 'verify', node.dir, '--json'))
    await node.start()
    return awaitedBefore - 1
  }

  /** An operator whom the node does not warn stops the old one at once. Older releases cannot warn. */
  async #remove(old: NodeProcess, successor: NodeProcess): Promise<void> {
    const preview = await adminRequest(successor.dir, `/v1/unl/removals/${old.publicKey}`).catch(() => null)
    if (preview?.notes.length) this.#count('warning', old)
    if (preview?.notes.length !== 0) await this.#untilFetched(successor)
    let refusal: unknown
    const remove = () =>
      this.#command('unl', 'remove', ...this.#validators.map(({ dir }) => dir), old.publicKey, '--wait').catch(
        (error: unknown) => {
          refusal = error
          return null
        }
      )
    // A removal is refused while a validator lags.
    await waitUntil('the removal', remove, { timeoutMs: PATIENCE_MS, everyMs: 2000, describe: () => String(refusal) })
    await old.stop()
    this.#validators = this.#validators.filter((node) => node !== old)
    this.#count('removal', old)
  }

  async #untilFetched(node: NodeProcess): Promise<void> {
    const { lastSeq } = this.witness
    await node.waitFor(
      'the old outputs',
      ({ seq, sync, outputsAwaited }) => seq > lastSeq && sync === 'synced' && outputsAwaited === 0,
      PATIENCE_MS
    )
  }

  async #create(command: string, ...args: string[]): Promise<NodeProcess> {
    const dir = join(this.dir, `node${this.started.length}`)
    const [pubport, peerport] = [await findFreePort(), await findFreePort()]
    await this.#command(command, dir, ...args, '--pubport', String(pubport), '--peerport', String(peerport))
    const path = contractPaths(dir).config
    const config = JSON.parse(await readFile(path, 'utf8'))
    await writeFile(path, JSON.stringify({ ...config, ip: HOST, pubmaxcpm: 0 }))
    const node = new NodeProcess(dir, config.pubkey, `ws://${HOST}:${pubport}`, { pubport, peerport, tcpport: 0 })
    node.main = this.build.main
    if (command === 'join') node.nodeFlags = NO_ROOM_FOR_HISTORY
    this.started.push(node)
    await node.start()
    await node.waitFor(
      'the newest ledger',
      ({ sync, seq }) => sync === 'synced' && seq >= this.witness.lastSeq,
      PATIENCE_MS
    )
    return node
  }

  async #command(...args: string[]): Promise<string> {
    const options = { timeout: PATIENCE_MS, maxBuffer: 2 ** 28 }
    return (await promisify(execFile)(process.execPath, [this.build.main, ...args], options)).stdout
  }

  #count(what: string, node: NodeProcess): void {
    this.faults.set(what, (this.faults.get(what) ?? 0) + 1)
    this.timeline.tell(`node ${this.started.indexOf(node)}: ${what}`)
  }
}
