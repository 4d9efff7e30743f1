/** The checks on the program: whether it runs and serves reads, what it lacks, and whether joining nodes can get it. */

import { existsSync, readdirSync } from 'node:fs'
import { resolve } from 'node:path'
import { shellWord } from '../../base/util/shell-word.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { contractPaths, NETWORK_ENDS_READS } from '../../config/index.ts'
import { hasCloseWatch } from '../../contract/run/read-room.ts'
import type { FailureStreak } from '../../engine/api/status.ts'
import { findProgram } from '../../governance/deploy/store.ts'
import { findMissingExecutable, findOtherNodejs } from '../../governance/programs/other-nodejs.ts'
import { checkOriginal } from '../../governance/programs/published.ts'
import { describePython, findMissingPython, findPythonOf } from '../../governance/programs/python.ts'
import { describeExecution } from '../admin-api/execution-words.ts'
import type { DoctorCheck, Duty, NodeStatus } from '../admin-api/index.ts'
import { describeUnmetNeeds } from '../deploys.ts'
import type { NodeView } from '../node-view.ts'
import { CATALOGUE } from './catalogue.ts'
import { check, raise } from './check.ts'
import { adviseOnSandbox, examineCalls } from './failing-calls.ts'

/** The check of Node.js names the node's version, which an operator would take for the program's too. */
async function examineInterpreter({ config, chain }: NodeView): Promise<DoctorCheck[]> {
  // Other checks report a program that cannot be read.
  const program = await findProgram(config, chain.agreed.program).catch(() => null)
  if (program === null) return []
  const python = findPythonOf(program, config.dir)
  if (python !== null) return [check('python', 'ok', `the program runs on ${describePython(python)}`)]
  const other = await findOtherNodejs(program, config.dir)
  if (other === null) return []
  return [check('interpreter', 'note', `the program runs on ${other}, and not on the node's Node.js`)]
}

/** A version manager deletes the old Node.js, whose path a running node still gives to its contracts and sandboxes. */
export function adviseOnRemovedNodejs(): string | null {
  if (existsSync(process.execPath)) return null
  return `restart the node, because its Node.js (${process.execPath}) has been removed; for a service or another major version, follow docs/change-nodejs.md`
}

function examineReads(node: NodeView): DoctorCheck[] {
  const { config, reads, engine, gateway } = node
  const { failure } = reads
  if (failure?.isLasting)
    return [
      raise(
        'reads-fail',
        `reads keep failing: ${failure.reason}`,
        adviseOnRemovedNodejs() ?? adviseOnSandbox(failure.reason)
      )
    ]
  if (reads.isEnabled || gateway.server === null) return examineCalls(node, 'reads')
  if (config.reads?.mode === 'off') return [raise('reads-off', 'this node serves no reads, because `reads` is off')]
  if (engine.status.contract.sandbox.active)
    return [raise('reads-unconfined', 'this node serves no reads', NETWORK_ENDS_READS)]
  return [raise('reads-unconfined', 'this node serves no reads, because its contract has no sandbox')]
}

/** The last execution does not show a difference for long: the node copies the agreed state, and an idle ledger agrees. */
function examineResults({ lastDifference }: NodeStatus, dir: string): DoctorCheck[] {
  if (!lastDifference) return []
  const { seq, isVoid, usedPartyLine } = lastDifference
  const found = `${isVoid ? "the validators' results" : "this node's result"} last differed in ledger ${seq}`
  const advice = usedPartyLine
    ? "compare the nodes' software, and run `hp-p2p check` on the project, whose result may depend on the timing of party line messages"
    : `change no other validator's software until \`hp-p2p replay ${shellWord(dir)} --seq ${seq}\` has explained it`
  return [raise('results-differ', found, advice)]
}

/** If the others agree without this node, it copies their results, and so still answers requests. */
export function listBrokenByFailures({ engine }: NodeView, { lastExecution, lastDifference }: NodeStatus): Duty[] {
  const sinceSeq =
    engine.status.failureStreak?.firstSeq ?? (lastExecution?.status === 'failed' ? lastExecution.seq : null)
  if (sinceSeq === null) return []
  const isOutvoted = lastDifference?.isVoid === false && lastDifference.seq >= sinceSeq
  if (!isOutvoted) return ['requests']
  return engine.status.isValidator ? ['votes'] : []
}

/** A command may also be an installed program, which needs nothing in bin/. */
function hasLostBin({ config, programs }: NodeView): boolean {
  const { binary, args } = programs.installedOr(config.contract)
  const { bin } = contractPaths(config.dir)
  if (![binary, ...args].some((word) => resolve(config.dir, word).startsWith(`${resolve(bin)}/`))) return false
  try {
    return readdirSync(bin).length === 0
  } catch (error) {
    return errorCodeOf(error) === 'ENOENT'
  }
}

const ADVICE_ON_PYTHON = 'install it, for a service into /usr/local, and restart the node'

function examineContract(node: NodeView, status: NodeStatus): DoctorCheck {
  const { lastExecution } = status
  const { engine, config, programs } = node
  if (programs.problem !== null) return raise('program-missing', programs.problem)
  const lack = findMissingPython(programs.installedOr(config.contract))
  if (lack !== null) return raise('interpreter-missing', `the contract cannot start: ${lack}`, ADVICE_ON_PYTHON)
  // A contract of the interface `hotpocket` names its command in the state.
  const isSuspect =
    (lastExecution?.status === 'failed' || node.reads.failure !== null) && node.chain.agreed.interface !== 'hotpocket'
  const missing = isSuspect ? findMissingExecutable(programs.installedOr(config.contract), config.dir) : null
  const breaks = listBrokenByFailures(node, status)
  if (isSuspect && hasLostBin(node)) {
    const remedy =
      node.chain.agreed.program === undefined
        ? 'copy bin/ back from another node, a restored backup or the unchanged project, and restart the node'
        : 'restart the node, which installs the deployed program again'
    // This code makes the node unready, and the alert rules know it.
    return raise('interpreter-missing', 'the contract cannot start: bin/ is gone or empty', remedy, {
      breaks: [...breaks, 'reads']
    })
  }
  if (missing !== null)
    return raise('interpreter-missing', `the contract cannot start: ${missing}`, adviseOnRemovedNodejs(), {
      breaks: [...breaks, 'reads']
    })
  const failures = engine.status.failureStreak
  const { note, usedSeq } = engine.status.partyLine
  const adviseOnSilence = (seq: number) =>
    note?.kind === 'silent' && note.seq === seq
      ? `${CATALOGUE['party-line-silent'].remedy}; else read \`hp-p2p logs\``
      : null
  if (failures !== null) {
    const found = describeFailures(failures, contractPaths(config.dir).log)
    return raise(
      'contract-fails',
      found,
      describeUnmetNeeds(node) ??
        adviseOnRemovedNodejs() ??
        adviseOnSilence(failures.lastSeq) ??
        'read `hp-p2p logs`; if the program is at fault, `hp-p2p doctor` says how to replace it',
      { breaks: node.reads.failure === null ? breaks : [...breaks, 'reads'] }
    )
  }
  if (lastExecution === null) return check('contract', 'note', 'it has not run since the node started')
  const { seq, agreement = 'agreed' } = lastExecution
  const found = `last run for ledger ${seq}: ${describeExecution(lastExecution)}`
  if (lastExecution.status === 'ok' && agreement === 'agreed') return check('contract', 'ok', found)
  // A replay lacks the party line's messages. Other checks judge whether a differing result is expected there.
  if (seq === usedSeq && (lastExecution.status === 'ok' || agreement === 'outvoted'))
    return check('contract', 'note', found)
  if (seq === usedSeq) return raise('execution-failed', found, adviseOnSilence(seq) ?? 'read `hp-p2p logs`')
  return raise('execution-failed', found, `\`hp-p2p replay ${shellWord(config.dir)} --seq ${seq}\` runs it again`)
}

function examineRejections({ engine }: NodeView, { publicKey }: NodeStatus): DoctorCheck[] {
  return [...engine.status.partyLine.rejected].map(([subject, seq]) => {
    const who = `${subject}${subject === publicKey ? ' (this node)' : ''}`
    const found = `\`party.collect\` rejects the value of ${who}, so it does not count as a signer (last in ledger ${seq})`
    return raise('party-line-rejected', found, null, { subject })
  })
}

/** A job that has timed out on this node alone has not failed in the agreed state. */
function examineFaults({ engine }: NodeView, { lastExecution: last }: NodeStatus): DoctorCheck[] {
  if (last?.agreement === 'outvoted' && last.seq === engine.status.partyLine.usedSeq) return []
  return (last?.faults ?? []).map(({ found, remedy }) => raise('program-fault', found, remedy))
}

export function examineProgram(node: NodeView, status: NodeStatus): DoctorCheck[] {
  const unmet = describeUnmetNeeds(node)
  const { note } = node.engine.status.partyLine
  const { refusal } = node.programs
  return [
    examineContract(node, status),
    ...(refusal ? [raise('adapter-outdated', refusal)] : []),
    ...examineResults(status, node.config.dir),
    ...(note === null ? [] : [raise(`party-line-${note.kind}`, note.text)]),
    ...examineRejections(node, status),
    ...(unmet === null ? [] : [raise('grant-missing', unmet)]),
    ...examineCalls(node, 'requests'),
    ...examineReads(node),
    ...examineFaults(node, status)
  ]
}

const MISSED_WRITES = {
  module: ['this installation lacks close-watch.cjs', 'install hp-p2p again'],
  disk: [
    "this file system's timestamps are unreliable",
    'keep the directory on ext4, XFS or Btrfs, or list such paths in `writes` in contract.json'
  ]
} as const

export function examineMappedWrites(settings: string[], areShown: boolean): DoctorCheck[] {
  if (!settings.includes('adapter=http') || (areShown && hasCloseWatch())) return []
  const [cause, advice] = MISSED_WRITES[hasCloseWatch() ? 'disk' : 'module']
  return [check('mapped writes', 'note', `${cause}, so a write through mmap by a GET can be lost`, advice)]
}

/** Reads bin/, and finds what would keep a new node from getting the program. */
export async function examineProgramFiles(node: NodeView): Promise<DoctorCheck[]> {
  const checks = await examineInterpreter(node)
  checks.push(
    ...examineMappedWrites(node.programs.settingsOr(node.config.contract.settings), node.state.showsMappedWrites)
  )
  const withheld: string[] = []
  try {
    await checkOriginal(node.config, (words) => withheld.push(words))
  } catch (error) {
    return [...checks, raise('program-unpublished', `no node can join through this one: ${messageOf(error)}`)]
  }
  // A deployed program replaces the original on every node, whatever that lacks.
  if (withheld.length === 0 || node.chain.agreed.program !== undefined) return checks
  const more = withheld.length > 1 ? ` (and ${withheld.length - 1} more)` : ''
  const found = `new nodes do not get all of bin/: ${withheld.sort()[0]}${more}`
  return [...checks, check('program', 'note', found, 'if the contract needs that, copy it to each new node')]
}

/** @param logDir where the contract's standard output and error are kept */
export function describeFailures({ count, firstSeq, lastSeq, reason }: FailureStreak, logDir: string): string {
  const which =
    count === 1
      ? `its execution for ledger ${lastSeq}`
      : `${count} executions in a row, for ledgers ${firstSeq} to ${lastSeq},`
  return `the contract does not work: ${which} failed (${reason}); what it wrote is in ${logDir}/contract.stderr.log and contract.stdout.log`
}
