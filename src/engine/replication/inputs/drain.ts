import { setTimeout as delay } from 'node:timers/promises'
import type { Logger } from 'pino'
import type { RestartKind } from '../../../base/model/server-memory.ts'
import { formatCount } from '../../../base/util/format.ts'
import type { ContractRunner } from '../../../contract/index.ts'
import type { UnfinishedWork } from '../../api/data.ts'
import type { Rehearsals } from '../../api/engine.ts'
import type { ConsensusDriver } from '../driver/consensus-driver.ts'
import type { PeerChoice } from '../fetch/peer-choice.ts'
import type { UserInputs } from './user-inputs.ts'

/** A container engine kills a process ten seconds after it asked it to stop. */
export const DRAIN_MS = 7000
/** The intake stays open this long for webhooks' replies. The users' last inputs get the rest of `DRAIN_MS`. */
export const REPLIES_MS = 4000
/** An adapted server gets this long to save. A process that is killed meanwhile loses no more than without it. */
export const SAVE_MS = 20_000
/** Before that, a rehearsal gets this long to find out how the server saves. All three waits fit into a minute. */
export const REHEARSAL_MS = 30_000
const POLL_MS = 20

export interface DrainParts extends UnfinishedWork {
  users: Pick<UserInputs, 'close' | 'owesAnswers' | 'dropUnproposed'>
  peers: Pick<PeerChoice, 'validators'>
  driver: Pick<ConsensusDriver, 'quorum' | 'isValidator'>
  runner?: Pick<ContractRunner, 'serverMemory'>
  executor?: { saveServer(mayWait: () => boolean, kind: RestartKind): Promise<void> }
  rehearsals?: Rehearsals | undefined
  signal: AbortSignal
  log: Logger
}

/**
 * The first step of a graceful shutdown. Webhooks finish the calls that are under way. The node then refuses new inputs,
 * and waits until it has answered those that it accepted. Without a quorum, or after `DRAIN_MS`, it rejects the inputs
 * that have not left the node. Only inputs that were already proposed or forwarded are then left with an unknown outcome.
 *
 * An adapted server is then stopped within a ledger. All nodes may be stopping, and it may have yet to save.
 */
export async function drainInputs(parts: DrainParts): Promise<void> {
  const startMs = performance.now()
  await Promise.all([parts.webhooks.stop(startMs + DRAIN_MS), answerLastInputs(parts, startMs)])
  const hasServer = (parts.runner?.serverMemory ?? 'none') !== 'none'
  // An observer's stop takes nothing from the network.
  if (hasServer && parts.driver.isValidator) await saveServer(parts)
}

type SaveParts = Pick<DrainParts, 'executor' | 'peers' | 'driver' | 'rehearsals' | 'signal' | 'log'>

const hasQuorum = ({ peers, driver }: SaveParts): boolean =>
  peers.validators().length + Number(driver.isValidator) >= driver.quorum

/** @param kind what a rehearsal has found. Without it, this waits for one, since a common restart may lose what it would save */
export async function saveServer(parts: SaveParts, kind?: RestartKind): Promise<void> {
  const waitFor = (ms: number) => {
    const endMs = performance.now() + ms
    return () => hasQuorum(parts) && !parts.signal.aborted && performance.now() < endMs
  }
  // If all nodes stop, the others must not give up before the one that rehearses.
  const isRehearsing = () => kind === undefined && parts.rehearsals?.expectsVerdict(2 * REHEARSAL_MS)
  if (isRehearsing()) {
    parts.log.info(`waiting at most ${REHEARSAL_MS / 1000} s for a copy of the adapted server to show how it saves`)
    const mayWait = waitFor(REHEARSAL_MS)
    while (isRehearsing() && mayWait()) await delay(POLL_MS)
  }
  await parts.executor?.saveServer(waitFor(SAVE_MS), kind ?? 'common')
}

async function answerLastInputs(parts: DrainParts, startMs: number): Promise<void> {
  const { users, proofs, webhooks, signal, log } = parts
  const mayWait = (ms: number) => hasQuorum(parts) && !signal.aborted && performance.now() < startMs + ms
  while (webhooks.needsIntake && mayWait(REPLIES_MS)) await delay(POLL_MS)
  users.close()
  const isOwing = () => users.owesAnswers || proofs.isSending
  if (!isOwing()) return
  log.info(`answering the users' last inputs, for at most ${DRAIN_MS / 1000} s`)
  while (isOwing() && mayWait(DRAIN_MS)) await delay(POLL_MS)
  const refused = users.dropUnproposed()
  if (refused > 0) log.warn(`refused ${formatCount(refused, 'input')} that no ledger took before the stop`)
  if (users.owesAnswers) log.warn('the node stops before some inputs are answered: they may still be executed')
}
