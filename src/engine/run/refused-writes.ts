/**
 * Undoes what a refused request has written into the state without its library (protocols/retries.md).
 *
 * Nobody knows which request has written a file. But the library marks its refusals, and the scan that follows every
 * execution shows whether any of the program's own files was written. Only if both hold is the execution repeated, with
 * refused requests *pinned*: the library repeats their recorded answers, and does not call the handler.
 *
 * - A run is kept only if it has no unpinned refusal, or has written none of the program's own files.
 * - Only the first refusal of a run is certain, because a later one may be caused by its writes. So refusals are pinned one
 *   at a time, unless a run without any of them leaves the same files, which is the usual case.
 * - The clock never chooses between two results. It can only fail the execution, and the network's retries take over.
 */

import { RETRY_LIMITS } from '../../base/codec/limits.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import type { Execution, ExecutionOutcome, PinnedRefusal } from '../../contract/index.ts'
import { isOwnPath } from '../../sdk/node/own-files.ts'
import { type DirNode, isStateError, type StateStore, sameNode } from '../../storage/state/index.ts'

export type ScannedState = Pick<StateStore, 'scan' | 'scannedTree' | 'wasWritten'>

interface Parts {
  execute(execution: Execution): Promise<ExecutionOutcome>
  /** Restores the state from before the execution, and returns false if it cannot. */
  rollBack(): Promise<boolean>
  state: ScannedState
}

/** An execution that the network has already agreed on is not timed, so only this bounds its runs. */
const PINNED_MAX = 4096
const NOT_UNDONE = 'a refused request may have written files in state/'
const TOO_LONG = 'and undoing that took too long'
const REMEDY = 'keep the data in ledger.state or ledger.db'

export async function executeWithoutRefusedWrites(parts: Parts, execution: Execution): Promise<ExecutionOutcome> {
  if (execution.config === undefined || wireOf(execution.config) < WIRE.pinnedRefusals) return parts.execute(execution)
  const first = await scanIfRefused(parts.state, await parts.execute({ ...execution, pinned: [] }))
  return isDoubtful(parts.state, first) ? await new Repetition(parts, execution, first).run() : first
}

async function scanIfRefused(state: ScannedState, outcome: ExecutionOutcome): Promise<ExecutionOutcome> {
  return outcome.refusals === undefined ? outcome : await scan(state, outcome)
}

async function scan(state: ScannedState, outcome: ExecutionOutcome): Promise<ExecutionOutcome> {
  try {
    return { ...outcome, stateRoot: (await state.scan(outcome.written)).root }
  } catch (error) {
    if (!isStateError(error, 'unsupported-entry', 'limit', 'changing', 'disk-full')) throw error
    return failed(outcome, error.message)
  }
}

const isDoubtful = (state: ScannedState, { refusals }: ExecutionOutcome): boolean =>
  refusals !== undefined && state.wasWritten(isOwnPath)

function failed(outcome: ExecutionOutcome, reason: string): ExecutionOutcome {
  const { refusals: _refusals, stateRoot: _stateRoot, ...rest } = outcome
  return { ...rest, status: 'failed', reason, outputs: [] }
}

function haveSameOwnFiles(one: DirNode | undefined, other: DirNode | undefined): boolean {
  if (one === undefined || other === undefined) return false
  for (const [name, before, after] of other.children.changesSince(one.children))
    if (isOwnPath(name) && !sameNode(before, after)) return false
  return true
}

/** Takes each refusal's answer out of the run's outputs. */
function pin({ refusals, outputs }: ExecutionOutcome): PinnedRefusal[] {
  const unread = new Map(outputs.map(({ user, content }) => [user, { content: Buffer.from(content), from: 0 }]))
  return (refusals?.list ?? []).map(({ user, index, offset, length }) => {
    const output = unread.get(user)
    if (output === undefined) return { user, index, answer: '' }
    // Marks that overlap could otherwise multiply the output.
    const answer = output.content.toString('base64', Math.max(output.from, offset), offset + length)
    output.from = Math.max(output.from, offset + length)
    return { user, index, answer }
  })
}

class Repetition {
  readonly #parts: Parts
  readonly #execution: Execution
  readonly #first: ExecutionOutcome
  #last: ExecutionOutcome
  /** The time of the runs after the first. */
  #spentMs = 0

  constructor(parts: Parts, execution: Execution, first: ExecutionOutcome) {
    this.#parts = parts
    this.#execution = execution
    this.#first = first
    this.#last = first
  }

  async run(): Promise<ExecutionOutcome> {
    const outcome = await this.#settle()
    return { ...outcome, durationMs: this.#first.durationMs + this.#spentMs }
  }

  async #settle(): Promise<ExecutionOutcome> {
    const { state } = this.#parts
    const all = pin(this.#first)
    if (all.length > 1) {
      const files = state.scannedTree
      const repeated = await this.#repeat(all)
      if (repeated.status === 'failed') return repeated
      const outcome = await scan(state, repeated)
      if (outcome.status === 'failed') return outcome
      if (outcome.refusals === undefined && haveSameOwnFiles(files, state.scannedTree)) return outcome
    }
    for (let pinned = all.slice(0, 1); pinned.length <= PINNED_MAX;) {
      const outcome = await scanIfRefused(state, await this.#repeat(pinned))
      if (!isDoubtful(state, outcome)) return outcome
      pinned = [...pinned, ...pin(outcome).slice(0, 1)]
    }
    return this.#giveUp(TOO_LONG)
  }

  async #repeat(pinned: PinnedRefusal[]): Promise<ExecutionOutcome> {
    // The other nodes must not hear a second run on the party line.
    if (this.#last.nplMessages > 0) return this.#giveUp('which cannot be undone after a call on the party line')
    const isLate = this.#execution.isUntimed !== true && this.#spentMs > (this.#first.refusals?.limitMs ?? 0)
    if (isLate || !(await this.#parts.rollBack())) return this.#giveUp(TOO_LONG)
    this.#last = await this.#parts.execute({ ...this.#execution, continues: false, pinned })
    this.#spentMs += this.#last.durationMs
    return this.#last
  }

  /** Blames the first refusal, on which all nodes agree however far each has got. */
  #giveUp(why: string): ExecutionOutcome {
    const { refusals, report } = this.#first
    const [suspect] = refusals?.list ?? []
    const outcome = failed(this.#last, `${NOT_UNDONE}, ${why}: ${REMEDY}`)
    if (suspect === undefined || report === undefined || suspect.index > RETRY_LIMITS.index) return outcome
    return { ...outcome, report: { ...report, suspect: { user: suspect.user, index: suspect.index, cause: 'limit' } } }
  }
}
