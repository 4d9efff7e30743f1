/**
 * The first step of a node's start: open the ledger store, the state and the consensus
 * journal, and create the genesis on a first start. It also works out whether lost or damaged data requires this
 * validator to abstain from voting. The order of the steps matters, because a crash may interrupt any of them.
 *
 * The contract runner is created here too, since it must kill a contract left over from an earlier process before the
 * state is opened.
 */

import type { Logger } from 'pino'
import { networkIdOf } from '../../base/codec/index.ts'
import type { Genesis } from '../../base/model/index.ts'
import { RESTORED_MS_META } from '../../base/model/webhook.ts'
import { clearSetgid } from '../../base/system/setgid.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { SetAside } from '../../base/util/set-aside.ts'
import { contractPaths, markNetwork, type NodeConfig, requireMarkedNetwork } from '../../config/index.ts'
import { abstentionAfterLoss } from '../../consensus/abstention.ts'
import { ConfigDates, readTip } from '../../storage/ledger/index.ts'
import { LEVEL_FILES } from '../../storage/ledger/leveldb/db.ts'
import { LedgerStore } from '../../storage/ledger/store.ts'
import { StateStore } from '../../storage/state/store.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import { createGenesis, findGenesisDifference } from '../peers/genesis.ts'
import { createRunner } from '../run/runner.ts'
import { Chain } from './driver/chain.ts'
import { Journal, openJournalFile } from './driver/journal.ts'
import { noteJournal } from './driver/journal-note.ts'
import { restoreResultFromFile } from './driver/journaled-result.ts'
import { migrateLastRun } from './migrate-last-run.ts'
import { prepareForgetting } from './recovery/forget-votes.ts'
import { Recoveries } from './recovery/recoveries.ts'

/** The open stores of a node, and what they held at the start. */
export type Disk = Awaited<ReturnType<typeof openDisk>>

export const DISK_PLATFORM = { createRunner, levelFiles: LEVEL_FILES }

/** Opens the stores of a node directory that the caller has locked. */
export async function openDisk(config: NodeConfig, log: Logger, lifecycle: Lifecycle, platform = DISK_PLATFORM) {
  const paths = contractPaths(config.dir)
  // bin/ and hist/ may have come from elsewhere. A group may rely on the bit to read log/, which no contract sees.
  await clearSetgid([paths.dir, paths.bin, paths.hist], paths.log)
  const ledgers = await LedgerStore.open(paths.ledgers, {
    log: log.child({ part: 'ledger' }),
    history: config.history,
    recoveries: config.recoveries,
    levelFiles: platform.levelFiles
  })
  lifecycle.onStop('ledger store', () => ledgers.close())
  const stored = ledgers.getGenesis()
  // A config that a program has built itself has no cfg/.
  const hasCfg = config.settings !== undefined
  if (hasCfg) await requireMarkedNetwork(config.dir, stored && networkIdOf(stored))
  await ledgers.markFormat()
  const aside = new SetAside(paths.ledgers, log)
  // Every node must tell the contract the same id, whatever its hp.cfg says now.
  const { contractId } = stored ?? config
  const runner = platform.createRunner({ ...config, contractId }, log)
  // Starting the runner kills any contract that a killed node left running, so that it cannot write into the state.
  await runner.start()
  const state = await StateStore.open({
    stateDir: paths.state,
    metaDir: paths.snapshot,
    log: log.child({ part: 'state' }),
    isGuarded: true
  })
  lifecycle.onStop('state store', () => state.close())
  const isFirstStart = stored === null
  const genesis = await loadOrCreateGenesis(config, ledgers, state, log)
  const networkId = networkIdOf(genesis)
  // This comes before the journal is parsed, because a damaged journal aborts the start and the operator then moves it
  // away.
  await restoreResultFromFile(ledgers, paths.journal)
  const restartWithoutVotes = prepareForgetting(ledgers, paths.journal, lifecycle, log)
  const file = await openJournalFile(paths.journal)
  const { journal, records } = await Journal.open(file, networkId, config.keys.publicKey, aside)
  lifecycle.onStop('journal', () => journal.close())
  const loss = await noteJournal(ledgers, journal, isFirstStart)
  const abstentionReasons = abstentionAfterLoss(loss)
  // A store that was lost has taken the webhooks' progress with it, so their earlier calls are held as after a restore.
  if (loss !== null && ledgers.tip().seq === 0 && (await ledgers.getMeta(RESTORED_MS_META)) === null)
    await ledgers.putMeta(RESTORED_MS_META, Buffer.from('0'))
  // The genesis is stored last. A node that is killed earlier starts as a new node, and does not conclude that it lost
  // its journal.
  if (isFirstStart) await ledgers.putGenesis(genesis)
  if (hasCfg) await markNetwork(config.dir, networkId)
  await ledgers.older.noteSetting(config.history)
  const agreed = await ledgers.configAt(ledgers.tip().seq + 1)
  if (agreed === null) throw new NodeError('the config in force is not in the ledger store')
  if (agreed.interface === 'hotpocket') logKeyAccess(config, log)
  const dates = await ConfigDates.read(ledgers, genesis.config, agreed)
  const chain = new Chain(ledgers, agreed, dates, config.keys.publicKey, log)
  const recoveries = await Recoveries.open(ledgers, chain, log)
  await migrateLastRun(paths.lastRun, ledgers, aside)
  journal.carryResults(() => ledgers.executions.unsynced)
  // `knownFrom` is the first ledger that this node can check for repeated forwarded inputs. Earlier ones depend on
  // ledgers that are missing or damaged here.
  const { tip, knownFrom } = await readTip(ledgers, log)
  if (knownFrom > tip.seq + 1) abstentionReasons.push({ cause: 'history-incomplete', mayVoteFrom: knownFrom })
  const opened = { aside, ledgers, chain, recoveries, state, runner, genesis, networkId, restartWithoutVotes }
  return { ...opened, journal, journalFile: file, journalRecords: records, tip, knownFrom, abstentionReasons }
}

function logKeyAccess({ contract }: NodeConfig, log: Logger): void {
  if (contract.getsKey) log.info('the contract gets the secret key of this node, because "contractkey" is set')
  else
    log.info(
      'the contract gets an empty private_key: if it signs with the key of this node, read "Security" in docs/reference/coming-from-hotpocket.md and set "contractkey"'
    )
}

/** Returns the stored genesis. Without one, it builds a genesis from hp.cfg and the state directory. */
async function loadOrCreateGenesis(
  config: NodeConfig,
  ledgers: LedgerStore,
  state: StateStore,
  log: Logger
): Promise<Genesis> {
  const { contractId, consensus } = config
  const stored = ledgers.getGenesis()
  if (stored === null) {
    const { root } = await state.scan()
    await state.commit(root)
    return createGenesis(contractId, consensus, root)
  }
  const difference = findGenesisDifference(stored, contractId, consensus)
  if (difference !== null) {
    const remedy = ['contractid', 'interface', 'unsignedinputs'].includes(difference)
      ? 'It is fixed for this network'
      : 'To change an agreed setting, use `hp-p2p config set` or `hp-p2p unl`'
    log.warn(
      `${difference} in hp.cfg is not what this network began with, so the node uses the network's value. ${remedy}. After \`rekey\`, this warning needs no action`
    )
  }
  return stored
}
