/**
 * Submits an operator's approval of a change to running nodes, reports their answers, and with `--wait` polls until the
 * change is in force. `unl`, `config set` and `deploy` share it.
 *
 * A change of the agreed config takes effect in a ledger once a quorum of validators has approved it. The admin API
 * calls an approval a `wish`. A node refuses one that would endanger the quorum, unless `--force` is given.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { type Command, InvalidArgumentError } from 'commander'
import type { ConfigApproval } from '../../base/model/index.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { AGREED_KEYS } from '../../config/index.ts'
import type { NodeNames } from '../../config/names.ts'
import { isFulfilled } from '../../consensus/approvals.ts'
import { nameProgram } from '../../governance/deploy/undone-words.ts'
import { LAST_COPY, STILL_FETCHING } from '../../operator/admin-api/history-words.ts'
import {
  AdminError,
  type ApprovalResult,
  adminPost,
  adminRequest,
  type ConfigView,
  type PendingChangeView
} from '../../operator/admin-api/index.ts'
import { BEFORE_STOPPING, NO_QUORUM_ADVICE } from '../../operator/admin-api/membership.ts'
import { CliError, EXIT } from '../errors.ts'
import { type JsonOption, requireContractDir, seconds } from '../options.ts'
import { printable, printLine, printNote, printValue } from '../terminal/output.ts'
import { LONG_TASK_TIMEOUT_MS } from './long-task.ts'
import { loadShownNames, withName } from './node-names.ts'

const POLL_MS = 200
const DEFAULT_WAIT_S = 60
const CANCEL_S = 10
const FORCE_ADVICE = ' (--force does it anyway)'

export interface ApprovalOptions extends JsonOption {
  force?: boolean
  /** Seconds, or true for the default. */
  wait?: number | true
}

/** What a node answered to an approval. */
interface NodeAnswer {
  dir: string
  outcome: ApprovalResult['outcome'] | 'failed'
  change: PendingChangeView | null
  notes: string[]
  error: string | null
  /** Exit code when it failed. */
  exitCode: number
}

export function describeApproval(approval: ConfigApproval): string {
  if (approval.kind === 'set') return `${AGREED_KEYS[approval.name]} ${approval.value}`
  if (approval.kind === 'program') return `program ${nameProgram(approval.hash)}`
  if (approval.kind === 'wire') return `wire version ${approval.version}`
  return `${approval.kind === 'add-validator' ? 'add' : 'remove'} validator ${approval.key}`
}

/** The command that gives an approval. A node approves a wire version by itself. */
function commandFor(approval: ConfigApproval, dir: string): string | null {
  if (approval.kind === 'wire') return null
  if (approval.kind === 'set') return `hp-p2p config set ${dir} ${describeApproval(approval)}`
  if (approval.kind === 'program') return `hp-p2p deploy ${dir} ${nameProgram(approval.hash)}`
  return `hp-p2p unl ${approval.kind === 'add-validator' ? 'add' : 'remove'} ${dir} ${approval.key}`
}

/** Lists the approvals of a backup, which a restored node does not renew. */
export function describeUnrenewed(approvals: ConfigApproval[], dir: string): string[] {
  const commands = approvals.flatMap((approval) => commandFor(approval, shellWord(dir)) ?? [])
  if (commands.length === 0) return []
  return [
    'The node had approvals pending, which may have been withdrawn since. It renews none. Once it runs, repeat those that you still want:',
    ...commands.map((command) => `  ${command}`)
  ]
}

/** Compares the number of supporters with the number needed. */
function countSupport({ supporters, needed, heldBack }: PendingChangeView): string {
  const waiting = heldBack === undefined ? '' : `; this node holds its approval back, because ${heldBack}`
  return `${supporters.length} of ${needed} needed approvals${waiting}`
}

/** Also names the validators that do not support the change yet. */
export function describeSupport(change: PendingChangeView, names: NodeNames = {}): string {
  const { supporters, missing, needed } = change
  const count = countSupport(change)
  if (supporters.length >= needed || missing.length === 0) return count
  return `${count}; not yet from ${missing.map((key) => withName(key, names)).join(', ')}`
}

export function describePending(change: PendingChangeView, names: NodeNames): string {
  return `pending: ${describeApproval(change.wish)}: ${describeSupport(change, names)}`
}

/** Returns 0 without `--wait`. */
export function waitMsOf({ wait = 0 }: ApprovalOptions): number {
  return (wait === true ? DEFAULT_WAIT_S : wait) * 1000
}

export function addWaitOption(command: Command): Command {
  return command.option('--wait [seconds]', `wait until it is in force, ${DEFAULT_WAIT_S} s by default`, readWait)
}

export function addApprovalOptions(command: Command): Command {
  return addWaitOption(command)
    .option('--force', 'approve even if the change may leave the network without a quorum')
    .option('--json', 'print JSON')
}

function readWait(text: string): number {
  try {
    return seconds(text)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new InvalidArgumentError(`${error.message} Put --wait at the end.`)
  }
}

async function ask(dir: string, approval: ConfigApproval, force: boolean): Promise<NodeAnswer> {
  const none = { dir, change: null, notes: [], exitCode: EXIT.ok, error: null }
  try {
    // A node fetches a program before it approves it.
    const timeout = approval.kind === 'program' ? { timeoutMs: LONG_TASK_TIMEOUT_MS } : {}
    return { ...none, ...(await adminPost(dir, '/v1/wishes', { wish: approval, force }, timeout)) }
  } catch (error) {
    if (!(error instanceof AdminError)) throw error
    const exitCode = error.code === 'not-reachable' ? EXIT.notReachable : EXIT.failed
    const advice = error.code === 'refused' && !isFinal(error) ? await adviseOnRefusal(dir, approval) : ''
    return { ...none, outcome: 'failed', error: `${error.message}${advice}`, exitCode }
  }
}

async function adviseOnRefusal(dir: string, approval: ConfigApproval): Promise<string> {
  return approval.kind !== 'add-validator' && (await lacksQuorum(dir, approval))
    ? `. ${NO_QUORUM_ADVICE}`
    : FORCE_ADVICE
}

/** A validator that was added a moment ago may not count as present yet, so a change that is in force lacks nothing. */
async function lacksQuorum(dir: string, approval: ConfigApproval): Promise<boolean> {
  const view = await adminRequest(dir, '/v1/config').catch(() => null)
  return view !== null && !isFulfilled(approval, view.agreed) && !view.reachesQuorum
}

/** Repeats the request until `endMs` while the node refuses it because old ledgers are still being fetched. */
async function askUntilReady(
  dir: string,
  approval: ConfigApproval,
  force: boolean,
  endMs: number
): Promise<NodeAnswer> {
  for (let isFirst = true; ; isFirst = false) {
    const answer = await ask(dir, approval, force)
    const error = answer.error ?? ''
    if (!error.includes(STILL_FETCHING) || Date.now() >= endMs) return answer
    if (isFirst) printNote(`waiting: ${printable(error.replace(FORCE_ADVICE, ''))}`)
    await delay(POLL_MS)
  }
}

/** `--force` cannot make an invalid config valid. */
function isFinal({ message }: AdminError): boolean {
  return /^(no validator would be left|there are \d+ validators|the shortest time)/.test(message)
}

export const NOT_COUNTED =
  'this node is an observer: only the approvals of validators count, so run this command on their nodes'

function describeAnswer(approval: ConfigApproval, answer: NodeAnswer, isOneOfMany: boolean, names: NodeNames): string {
  const what = describeApproval(approval)
  if (approval.kind === 'remove-validator' && (answer.outcome === 'in-force' || answer.outcome === 'taken-back')) {
    const effect =
      answer.outcome === 'in-force'
        ? 'nothing to change'
        : 'and this node has withdrawn its approval of a change that would add it'
    return `${approval.key} is not a validator, ${effect}`
  }
  switch (answer.outcome) {
    case 'in-force':
      return `${what}: in force already, nothing to change`
    case 'taken-back':
      return `${what}: in force, and this node has withdrawn its approval of a change`
    case 'pending': {
      const { change } = answer
      if (change === null) return `${what}: ${approval.kind === 'program' ? 'approved by a quorum' : 'in force'}`
      const soon = change.supporters.length >= change.needed ? ', in force with one of the next ledgers' : ''
      return `${what}: pending, ${isOneOfMany ? countSupport(change) : describeSupport(change, names)}${soon}`
    }
    case 'not-counted':
      return `${what}: ${NOT_COUNTED}`
    default:
      return `${what}: ${answer.error}`
  }
}

/** Throws if a change has come into force on the node in `dir`, and was undone. */
type Check = (dir: string) => Promise<void>

/** Waits until the change is in force on the nodes. After a timeout, the last node's answer is reported. */
async function waitInForce(
  dirs: string[],
  approval: ConfigApproval,
  timeoutMs: number,
  check?: Check
): Promise<ConfigView | null> {
  const endMs = Date.now() + timeoutMs
  let last: ConfigView | null = null
  for (const dir of dirs) {
    for (;;) {
      try {
        const view = await adminRequest(dir, '/v1/config')
        last = view
        if (isFulfilled(approval, view.agreed)) break
        await check?.(dir)
      } catch (error) {
        if (!(error instanceof AdminError)) throw error
        if (Date.now() > endMs) throw error
      }
      if (Date.now() > endMs) return last
      await delay(POLL_MS)
    }
  }
  return null
}

function describeLate(approval: ConfigApproval, view: ConfigView, timeoutMs: number, names: NodeNames): string {
  const change = view.pending.find((pending) => JSON.stringify(pending.wish) === JSON.stringify(approval))
  const who = change === undefined ? 'no validator approves it' : describeSupport(change, names)
  const { needed, present } = view.quorum
  const stuck = view.reachesQuorum ? '' : `; no ledger closes: ${present} of ${needed} needed validators are in touch`
  return `${describeApproval(approval)}: not in force after ${timeoutMs / 1000} s, ${who}${stuck}`
}

/** A question would block the scripts that run in a terminal, so a person gets a pause in which to cancel. */
async function warnOfLosses(dirs: string[], key: string, { force, json }: ApprovalOptions): Promise<string[]> {
  // The approval itself reports any failure, and repeats the warning.
  const preview = (dir: string) => adminRequest(dir, `/v1/unl/removals/${key}`).catch(() => ({ notes: [] }))
  const notes: string[] = []
  for (const note of (await Promise.all(dirs.map(preview))).flatMap((answer) => answer.notes))
    if (!isRepeated(note, notes)) notes.push(note)
  for (const note of notes) printNote(`warning: ${printable(note)}.`)
  if (notes.length > 0 && !force && !json && process.stdin.isTTY && process.stderr.isTTY) {
    printNote(`Approving in ${CANCEL_S} s. Press Ctrl-C to cancel.`)
    await delay(CANCEL_S * 1000)
  }
  return notes
}

/** Each node words the warning about history with its own ledger numbers. */
const isRepeated = (note: string, shown: string[]): boolean =>
  shown.some((each) => each === note || (each.startsWith(LAST_COPY) && note.startsWith(LAST_COPY)))

/** Submits an approval to the nodes in `dirs`, and optionally waits until it is in force. */
export async function submitApproval(
  dirs: string[],
  approval: ConfigApproval,
  options: ApprovalOptions,
  check?: Check
): Promise<void> {
  for (const dir of dirs) await requireContractDir(dir)
  const names = await loadShownNames(dirs[0] as string)
  const warnings = approval.kind === 'remove-validator' ? await warnOfLosses(dirs, approval.key, options) : []
  const answers: NodeAnswer[] = []
  const endMs = Date.now() + waitMsOf(options)
  const isForced = options.force ?? false
  for (const dir of dirs) {
    // A further approval of what was just undone would stay, and count towards doing it again.
    if (answers.length > 0) await check?.(dir)
    const answer = await askUntilReady(dir, approval, isForced, endMs)
    answers.push(answer)
    const notes = answer.notes.filter((note) => !isRepeated(note, warnings))
    if (!options.json) printAnswer(approval, { ...answer, notes }, { isOneOfMany: dirs.length > 1, isForced }, names)
  }
  const taken = answers.filter(({ outcome }) => outcome !== 'failed' && outcome !== 'not-counted')
  if (approval.kind === 'remove-validator' && !options.json && taken.some(({ outcome }) => outcome === 'pending'))
    printNote(BEFORE_STOPPING)
  const change = taken.at(-1)?.change
  const needsOthers = change && Math.max(change.supporters.length, taken.length) < change.needed
  if (approval.kind === 'program' && !options.json && needsOthers)
    printLine(`Other operators approve it with: hp-p2p deploy <dir> ${nameProgram(approval.hash)}`)
  const pending = taken.find(({ outcome }) => outcome === 'pending')
  if (pending !== undefined && (await lacksQuorum(pending.dir, approval))) printNote(`${NO_QUORUM_ADVICE}.`)
  let late: string | null = null
  const isWaited = options.wait !== undefined && taken.length > 0
  if (isWaited) {
    const timeoutMs = waitMsOf(options)
    const takenDirs = taken.map(({ dir }) => dir)
    const view = await waitInForce(takenDirs, approval, timeoutMs, check)
    if (view !== null) late = describeLate(approval, view, timeoutMs, names)
    // A program's trial is still to come, so `deploy` says this later.
    else if (!options.json && approval.kind !== 'program' && (approval.kind !== 'remove-validator' || pending))
      printLine(`${describeApproval(approval)}: in force`)
  }
  const inForce = isWaited ? late === null : taken.some(({ outcome }) => outcome !== 'pending')
  if (options.json) printValue({ wish: approval, inForce, nodes: answers.map(({ exitCode: _, ...answer }) => answer) })
  finish(answers, late)
}

function printAnswer(
  approval: ConfigApproval,
  answer: NodeAnswer,
  { isOneOfMany, isForced }: { isOneOfMany: boolean; isForced: boolean },
  names: NodeNames
): void {
  const prefix = isOneOfMany ? `${answer.dir}: ` : ''
  // The failure of a single node is reported at the end.
  const isReportedAtEnd = answer.outcome === 'failed' || answer.outcome === 'not-counted'
  if (!isReportedAtEnd || isOneOfMany)
    printLine(`${prefix}${printable(describeAnswer(approval, answer, isOneOfMany, names))}`)
  for (const note of answer.notes) printNote(`${prefix}${isForced ? 'forced, although' : 'note:'} ${printable(note)}`)
}

function finish(answers: NodeAnswer[], late: string | null): void {
  const failed = answers.filter(({ outcome }) => outcome === 'failed')
  const [first] = failed
  if (first !== undefined) {
    const more = failed.length > 1 ? ` (and ${failed.length - 1} more)` : ''
    throw new CliError(`${first.error}${more}`, first.exitCode)
  }
  if (answers.every(({ outcome }) => outcome === 'not-counted')) throw new CliError(NOT_COUNTED)
  if (late !== null) throw new CliError(late)
}
