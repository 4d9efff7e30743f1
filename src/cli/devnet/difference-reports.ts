import { basename } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseLogFields } from '../../base/logs/index.ts'
import { DIFFERENCE_EVENTS, LOG_EVENT } from '../../base/util/log-events.ts'
import { printable } from '../terminal/output.ts'
import type { NodeProcess } from './node-process.ts'

/** A node queries its peers before it can explain a difference. A network that is stopping waits this long for that. */
const REPORT_WAIT_MS = 15_000
const POLL_MS = 25
const WARN = 40
const ONE_VALIDATOR =
  'note: until then, each use of the clock or of random bytes makes the nodes differ. To develop on this machine, start a new network with one validator: add `-n 1`'
const WITHOUT_NODES =
  'to find the cause: give `hp-p2p check` the same inputs, or run without --once, so that the ledger can be replayed'

/**
 * Prints the nodes' logged explanations of why their execution results differ, so that the author of a nondeterministic
 * contract sees them in `dev` and `devnet`. For each ledger, only the first node to report is shown. If this machine
 * gives an adapted program no agreed clock, that is said first, because the program is then hardly at fault.
 */
export class DifferenceReports {
  private readonly show: (text: string) => void
  /** The nodes' directories are removed before anybody could replay a ledger. */
  private readonly isFleeting: boolean
  #shown: { seq: number; node: NodeProcess } | null = null
  #isReportDue = false
  /** What a node has logged about the missing agreed world. It is empty once it has been shown. */
  #lack: string | null = null

  constructor(nodes: readonly NodeProcess[], show: (text: string) => void, isFleeting = false) {
    this.show = show
    this.isFleeting = isFleeting
    for (const node of nodes) node.onLogLine((line) => this.#take(node, line))
  }

  /** Waits until a void ledger, dropped outputs or an outvoted result have been explained, if there were any. */
  async settled(signal: AbortSignal): Promise<void> {
    const endMs = Date.now() + REPORT_WAIT_MS
    while (this.#isReportDue && this.#shown === null && !signal.aborted && Date.now() < endMs) await delay(POLL_MS)
  }

  #take(node: NodeProcess, line: string): void {
    const { level, event, part, seq, msg, lacksWorld, isStaleRead } = parseLogFields(line)
    if (typeof msg !== 'string') return
    this.#isReportDue ||= DIFFERENCE_EVENTS.includes(event) || event === LOG_EVENT.stateRestored
    if (level === WARN && lacksWorld === true) this.#lack ??= msg
    if (this.#isReportDue && this.#lack) {
      this.show(`note: on this machine, ${printable(this.#lack)}`)
      this.show(ONE_VALIDATOR)
      this.#lack = ''
    }
    if (level !== WARN || typeof seq !== 'number' || (part !== 'differences' && isStaleRead !== true)) return
    if (seq > (this.#shown?.seq ?? 0)) this.#shown = { seq, node }
    if (this.#shown?.seq !== seq || this.#shown.node !== node) return
    const text = this.isFleeting && event === LOG_EVENT.replayHint ? WITHOUT_NODES : printable(msg)
    this.show(`${basename(node.dir)}: ${text}`)
  }
}
