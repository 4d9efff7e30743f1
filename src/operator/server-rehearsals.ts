/**
 * Finds out early whether an adapted server holds writes back until it is stopped, because a kill would lose those. Only a
 * stop shows that, and a stop logs the server's users out. So the node rehearses one on a copy: `hp-p2p replay` takes a
 * second server through the ledgers since the real one's start, and stops it.
 *
 * - A rehearsal changes nothing that is agreed. If the stop has saved, the node only asks for a coordinated restart, in
 *   which each adapter sees the same, and awaits such saves from then on. So one validator rehearses for all.
 * - If an unsaved write is still unsaved after the stop, a second copy runs the timers of a day before its stop. Those may
 *   expire data, so the real server runs them only if they have saved there.
 * - Data comes before logins. If an unsaved write is at stake and the copy gives no verdict, the real server is restarted
 *   instead. That shortens the next replay. If that gives none either, no copy works here, and no further restart follows.
 * - A stop, a backup and a deploy wait for the verdict, because their restart runs no distant timers. The other nodes do not
 *   hear it, and wait only while the write is recent.
 * - A write's key is settled only once a stop has had nothing to save, or the real server was restarted in its place.
 */
import { isUnsavedKey, type RestartKind } from '../base/model/server-memory.ts'
import { tryParseJson } from '../base/util/json.ts'
import { pause } from '../base/util/pause.ts'
import { orNull } from '../storage/ledger/index.ts'
import { isConfined, type NodeView } from './node-view.ts'
import { runOwnCommand } from './own-command.ts'

const LIMIT_MS = 10 * 60_000
const ASK_AGAIN_MS = 60_000
/** Rehearsals beyond the first few pause for this multiple of their duration, whatever users send. */
const PAUSE_FACTOR = 4
const WITHOUT_PAUSE = 8
/** A second server might reach the real one's files, its port or other services. */
const UNCONFINED = { stdout: '', stderr: 'it runs only in a sandbox without a network' }

type Node = Pick<NodeView, 'chain' | 'config' | 'engine' | 'ledgers' | 'log' | 'publicKey' | 'signal'>
type Untried = NonNullable<NodeView['engine']['status']['contract']['untriedWrites']>

/** What this node has rehearsed of one program. */
interface Progress {
  program: string | undefined
  settled: Set<string>
  count: number
  /** True from a restart for lack of a verdict until the next verdict. */
  hasRestartedInstead: boolean
}

export class ServerRehearsals {
  private readonly node: Node
  private readonly run: typeof runOwnCommand
  #progress: Progress | null = null
  #nextMs = 0
  #triedSeq = 0
  /** When this node first saw the latest untried write. */
  #seen = { seq: 0, atMs: 0 }

  constructor(node: Node, run = runOwnCommand) {
    this.node = node
    this.run = run
  }

  expectsVerdict(recentMs: number): boolean {
    const untried = this.#findUnsettled()
    if (!untried?.keys.some(isUnsavedKey)) return false
    if (this.#nextMs === Number.POSITIVE_INFINITY) return true
    // The pause limits what users can cause, and here the operator waits.
    this.#nextMs = 0
    if (this.#isFirstValidator()) return untried.seq !== this.#triedSeq
    return performance.now() < this.#seen.atMs + recentMs
  }

  #findUnsettled(): (Untried & { progress: Progress }) | null {
    const { chain, engine } = this.node
    const untried = engine.status.contract.untriedWrites
    if (untried === null) return null
    if (untried.seq !== this.#seen.seq) this.#seen = { seq: untried.seq, atMs: performance.now() }
    const { program } = chain.agreed
    if (this.#progress === null || this.#progress.program !== program)
      this.#progress = { program, settled: new Set(), count: 0, hasRestartedInstead: false }
    const progress = this.#progress
    const keys = untried.keys.filter((key) => !progress.settled.has(key))
    return keys.length === 0 ? null : { ...untried, keys, progress }
  }

  /** Never rejects. */
  async poll(): Promise<void> {
    const { engine, ledgers, log } = this.node
    const untried = this.#findUnsettled()
    if (untried === null || untried.seq === this.#triedSeq || performance.now() < this.#nextMs) return
    if (!this.#isFirstValidator()) return
    const { progress } = untried
    // A ledger can be replayed once the next one has its result.
    if (untried.seq >= ledgers.tip().seq) return engine.requestLedger()
    this.#triedSeq = untried.seq
    const beganMs = performance.now()
    this.#nextMs = Number.POSITIVE_INFINITY
    await this.#rehearse(untried, progress).catch((error: Error) =>
      log.warn(`a rehearsal has failed: ${error.message}`)
    )
    const pauseMs = ++progress.count < WITHOUT_PAUSE ? 0 : PAUSE_FACTOR * (performance.now() - beganMs)
    this.#nextMs = performance.now() + pauseMs
  }

  #isFirstValidator(): boolean {
    const { chain, engine, publicKey } = this.node
    const { connectedValidators } = engine.status
    return chain.agreed.unl.find((key) => key === publicKey || connectedValidators.includes(key)) === publicKey
  }

  async #rehearse({ start, seq, keys }: Untried, progress: Progress): Promise<void> {
    const { config, engine, ledgers, log, signal } = this.node
    const from = (await orNull(ledgers.seqOf(start))) ?? seq
    const stopCopy = async (kind: RestartKind) => {
      const words = ['replay', config.dir, '--from', `${from}`, '--to', `${seq}`, '--rehearse-stop', kind, '--json']
      const { stdout, stderr } = isConfined(this.node) ? await this.run(words, signal, LIMIT_MS) : UNCONFINED
      return { kind, stderr, savesOnStop: (tryParseJson(stdout) as { savesOnStop?: boolean } | undefined)?.savesOnStop }
    }
    // After a restart or a kill in the meantime, the next server's writes are named again.
    const isRunning = () => !signal.aborted && engine.status.contract.untriedWrites?.start === start
    let verdict = await stopCopy('common')
    if (verdict.savesOnStop === false && keys.some(isUnsavedKey) && isRunning()) {
      const second = await stopCopy('timers')
      if (second.savesOnStop) verdict = second
    }
    if (!isRunning()) return
    const { kind, stderr, savesOnStop } = verdict
    const restartsInstead = savesOnStop === undefined && keys.some(isUnsavedKey) && !progress.hasRestartedInstead
    if (restartsInstead || savesOnStop !== undefined) progress.hasRestartedInstead = restartsInstead
    if (restartsInstead || savesOnStop === false) for (const key of keys) progress.settled.add(key)
    const what = `a copy of the adapted server, stopped after ledger ${seq},`
    if (savesOnStop === undefined) log.warn(`${what} could not show whether it holds writes back: ${stderr}`)
    else log.info(`${what} had ${savesOnStop ? 'writes' : 'nothing'} left to save`)
    while ((savesOnStop || restartsInstead) && isRunning()) {
      await engine.saveServer(kind)
      if (isRunning()) await pause(ASK_AGAIN_MS, signal)
    }
  }
}
