/**
 * The bounds that a growing state or history can reach. Each has a ratio of use, which the metrics export, and which
 * raises a condition from 80 % on.
 */

import { RECEIPT_LIMITS } from '../../base/codec/receipts/receipt.ts'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { reserveOf } from '../../base/system/disk-reserve.ts'
import { measureSizedDisk } from '../../base/system/disk-room.ts'
import { formatBytes } from '../../base/util/format.ts'
import type { ContractStatus } from '../../engine/api/status.ts'
import { estimateChangesMax } from '../../engine/peers/start-records.ts'
import { costOfCopy, DEFAULT_LIMITS, findLargestFile, measureReplicas } from '../../storage/state/index.ts'
import type { BackupStatus, DoctorCheck } from '../admin-api/index.ts'
import { PRIVATE_ENTRIES_MAX } from '../backup/record.ts'
import type { NodeView } from '../node-view.ts'
import type { Code } from './catalogue.ts'
import { check, raise } from './check.ts'

/** The alert HpLimitNear has the same threshold. */
const NEAR = 0.8

export interface LimitsView {
  config: Pick<NodeView['config'], 'contract' | 'historyStateBytes'>
  state: NodeView['state']
  engine: { status: { contract: Pick<ContractStatus, 'diskBytes' | 'sandbox'> } }
  reads: Pick<NodeView['reads'], 'isEnabled'>
  ledgers: Pick<NodeView['ledgers'], 'diskBytes'>
  chain: { agreed: ConsensusConfig; dates: { validatorChanges: number; changes: number } }
}

export interface StateSizes {
  entries: number
  bytes: number
  largest: { path: string; bytes: number }
  /** What counts towards `contractstatebytes`. */
  counted: number
}

export interface LimitUse {
  /** The label of its metric. */
  name: string
  ratio: number
  code: Code
  /** The cause reads "<what> 85 % of <limit>". */
  what: string
  limit: string
  remedy?: string
}

const percent = (ratio: number): string => `${Math.floor(100 * ratio)} %`

/** A power of two that leaves at least half free. Nodes measure slightly different sizes, and should get the same advice. */
const roomyLimit = (used: number): number => 2 ** Math.ceil(Math.log2(2 * used))

function measureSetting(key: string, code: Code, what: string, used: number, most: number): LimitUse {
  const remedy = `set "${key}": ${roomyLimit(Math.max(used, most))} in hp.cfg of every node, observers too, and restart them one at a time. Finish before the old limit is reached, or their results differ`
  return { name: key, ratio: used / most, code, what, limit: `\`${key}\`, which is ${formatBytes(most)}`, remedy }
}

function sizesOf({ state, engine }: LimitsView): StateSizes {
  const { entries, bytes } = state.committedSize
  // The count is infinite between an execution that left an unreadable path and its rollback.
  const counted = Number.isFinite(engine.status.contract.diskBytes) ? Number(engine.status.contract.diskBytes) : bytes
  return { entries, bytes, counted, largest: findLargestFile(state.committedTree) }
}

export function measureState(
  config: LimitsView['config'],
  { entries, bytes, largest, counted }: StateSizes
): LimitUse[] {
  const { fileBytes, stateBytes } = config.contract.limits
  const file = JSON.stringify(`state/${largest.path}`)
  return [
    measureSetting('contractfilebytes', 'file-limit-near', `${file} takes`, largest.bytes, fileBytes),
    measureSetting('contractstatebytes', 'state-limit-near', "the contract's files take", counted, stateBytes),
    {
      name: 'state_entries',
      ratio: entries / DEFAULT_LIMITS.entries,
      code: 'state-maximum-near',
      what: 'the state has',
      limit: `the maximum of ${DEFAULT_LIMITS.entries} files and directories`
    },
    {
      name: 'state_bytes',
      ratio: bytes / DEFAULT_LIMITS.bytes,
      code: 'state-maximum-near',
      what: 'the state has',
      limit: `the maximum of ${formatBytes(DEFAULT_LIMITS.bytes)}`
    }
  ]
}

function measureWatches({ state: { watchCapacity, committedSize } }: LimitsView): LimitUse[] {
  if (watchCapacity === null) return []
  // The node takes half of the watches. After other programs have used them up, the setting may be high already.
  const wanted = Math.max(2 ** 20, roomyLimit(2 * committedSize.entries))
  return [
    {
      name: 'inotify_watches',
      ratio: committedSize.entries / Math.max(1, watchCapacity),
      code: 'watch-limit-near',
      what: "the state's files need",
      limit: `the ${watchCapacity} inotify watches that the node can get; each file beyond slows every request`,
      remedy: `on the host, put fs.inotify.max_user_watches=${wanted} into /etc/sysctl.d/hp-p2p.conf, run \`sudo sysctl --system\`, and restart the node`
    }
  ]
}

/** Other programs' files count neither as used nor as available, so a small node on a crowded disk gets no warning. */
function measureOwnDisk({ state, engine, reads, ledgers }: LimitsView): LimitUse[] {
  const disk = measureSizedDisk(state.metaDir)
  if (disk === null) return []
  const replicas = measureReplicas(state, !engine.status.contract.sandbox.active)
  const stored = 2 * Math.min(costOfCopy(state), engine.status.contract.diskBytes ?? Infinity) + ledgers.diskBytes
  const needed = stored + (reads.isEnabled ? replicas.freeBytesForFirst : reserveOf(disk.totalBytes))
  const available = stored + replicas.takenBytes + disk.freeBytes
  const space: LimitUse = {
    name: 'disk_space',
    ratio: needed / available,
    code: 'disk-limit-near',
    what: "the node's data and its room for reads take",
    limit: `the ${formatBytes(available)} that its disk has for them`
  }
  if (disk.inodes === 0) return [space]
  const used = 2 * state.committedSize.entries
  const inodes: LimitUse = {
    name: 'disk_inodes',
    ratio: used / Math.max(1, used + disk.freeInodes),
    code: 'disk-limit-near',
    what: "the state's two copies take",
    limit: `the ${used + disk.freeInodes} inodes that its disk has for them`,
    remedy: 'enlarge the file system, or move the directory to one with more inodes'
  }
  return [space, inodes]
}

export function measureLimits(node: LimitsView, backup: BackupStatus | undefined): LimitUse[] {
  return [
    ...measureState(node.config, sizesOf(node)),
    ...measureWatches(node),
    ...measureOwnDisk(node),
    ...measureBackup(backup),
    ...measureChanges(node.chain)
  ]
}

export function measureBackup(backup: BackupStatus | undefined): LimitUse[] {
  return [
    {
      name: 'backup_disk',
      ratio: backup?.last?.diskRatio ?? 0,
      code: 'backup-limit-near',
      what: 'at the last backup, the kept ones and the next took',
      limit: 'the space that their disk has for them'
    },
    {
      name: 'private_files',
      ratio: (backup?.last?.privateEntries ?? 0) / PRIVATE_ENTRIES_MAX,
      code: 'private-limit-near',
      what: 'the last backup had',
      limit: `the ${PRIVATE_ENTRIES_MAX} private files that one can hold; any beyond are left out`
    }
  ]
}

export function measureChanges({ agreed, dates }: LimitsView['chain']): LimitUse[] {
  const changesMax = estimateChangesMax(agreed)
  return [
    {
      name: 'config_changes',
      ratio: dates.changes / changesMax,
      code: 'config-limit-near',
      what: 'the network has made',
      limit: `the ${changesMax} config changes that a joining node accepts`
    },
    {
      name: 'validator_changes',
      ratio: dates.validatorChanges / RECEIPT_LIMITS.milestones,
      code: 'receipt-limit-near',
      what: 'the network has made',
      limit: `the ${RECEIPT_LIMITS.milestones} changes of validators that a receipt can prove`
    }
  ]
}

function examineRoomForReads({ state, engine, reads }: LimitsView): DoctorCheck[] {
  const disk = measureSizedDisk(state.metaDir)
  if (disk === null || !reads.isEnabled) return []
  const { count, freeBytesForFirst } = measureReplicas(state, !engine.status.contract.sandbox.active)
  const needed = count > 0 ? reserveOf(disk.totalBytes) : freeBytesForFirst
  if (disk.freeBytes >= needed) return []
  const cause = `reads need ${formatBytes(needed)} of free disk space, and ${formatBytes(disk.freeBytes)} are free`
  return [raise('no-room-for-reads', cause)]
}

/** Most applications outgrow their checkpoints within days, and only `replay` uses them, so this raises no alert. */
function examineCheckpoints({ state, config: { historyStateBytes = 0 } }: LimitsView): DoctorCheck[] {
  const needed = 2 * costOfCopy(state)
  if (historyStateBytes === 0 || needed < NEAR * historyStateBytes) return []
  const cause = `two checkpoints take up to ${percent(needed / historyStateBytes)} of \`historystate\`; without new ones, \`replay\` starts ever further back`
  const remedy = `set "historystate": ${roomyLimit(needed)} in this node's hp.cfg, or 0 to keep none, and restart it`
  return [raise('checkpoint-limit-near', cause, remedy)]
}

export function raiseNear(uses: LimitUse[]): DoctorCheck[] {
  return uses
    .filter(({ ratio }) => ratio >= NEAR)
    .map(({ name, code, what, ratio, limit, remedy }) =>
      raise(code, `${what} ${percent(ratio)} of ${limit}`, remedy, { subject: name })
    )
}

export function examineLimits(node: LimitsView, backup: BackupStatus | undefined): DoctorCheck[] {
  const near = raiseNear(measureLimits(node, backup))
  const found = [...examineRoomForReads(node), ...near, ...examineCheckpoints(node)]
  return found.length > 0 ? found : [check('limits', 'ok', `the data takes less than ${percent(NEAR)} of each`)]
}
