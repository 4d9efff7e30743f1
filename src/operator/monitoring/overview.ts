/**
 * Builds the data that the web console shows. The overview may be shown without signing in, whereas the details and
 * logs are for the operator. Results are cached briefly, so that more open browsers add no work for the node.
 */

import { join } from 'node:path'
import { LOG_FILES, readLastLines, readTimedTail, toLogEntry } from '../../base/logs/index.ts'
import { numberOf } from '../../base/model/config-numbers.ts'
import { AGREED_KEYS, AGREED_NUMBERS, CONFIG_KEYS, contractPaths, readNodeNames } from '../../config/index.ts'
import { describeUndone } from '../../governance/deploy/undone-words.ts'
import { costOfCopy } from '../../storage/state/index.ts'
import { createLabeller, listClaims } from '../admin-api/claimed-names.ts'
import { listCauses } from '../admin-api/conditions.ts'
import type { AdminSource, NodeStatus } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import type { ConsoleSource, Details, Member, Overview } from '../web-console/index.ts'
import { LOG_LINES } from '../web-console/types.ts'
import type { Activity } from './activity.ts'
import { cached } from './cached.ts'
import { backUpInto, createConsoleBackups } from './console-backups.ts'
import { followChange, previewChange, withdrawChange } from './console-changes.ts'
import { dryRunCommand, Reviews } from './deploy-reviews.ts'

const OVERVIEW_MS = 250
const NAMES_MS = 3000
const LOG_BYTES = 64 * 1024

/** Collects what the console shows. */
export function createConsoleSource(node: NodeView, admin: AdminSource, activity: Activity): ConsoleSource {
  // `peers name` changes hp.cfg while the node runs. A mistake in the file only costs the names.
  const names = cached(NAMES_MS, () => readNodeNames(node.config.dir).catch(() => ({})))
  let loading: Promise<void> | undefined
  return {
    admin,
    backups: createConsoleBackups(() => backUpInto(contractPaths(node.config.dir).backups, admin, node.signal)),
    changes: {
      preview: (approval) => previewChange(node, approval),
      follow: (approval, afterSeq) => followChange(admin, approval, afterSeq),
      withdraw: (approval) => withdrawChange(admin, approval)
    },
    deploys: new Reviews(
      admin,
      node,
      dryRunCommand(node.config.dir, node.signal, () => costOfCopy(node.state))
    ),
    overview: cached(OVERVIEW_MS, async () => {
      loading ??= activity
        .loadEarlier()
        .catch((err: unknown) => node.log.warn({ err }, 'the console lacks earlier ledgers'))
      await loading
      return viewOverview(node, admin, activity)
    }),
    details: cached(OVERVIEW_MS, async () => viewDetails(node, admin, await names())),
    doctor: cached(0, async () => {
      const { checks } = await admin.doctor()
      const label = createLabeller(await names(), admin.peers())
      return checks.map((each) => ({ ...each, found: label(each.found), advice: each.advice && label(each.advice) }))
    }),
    log: async (source) => {
      const dir = contractPaths(node.config.dir).log
      if (source !== 'node') return await readTimedTail(dir, source, LOG_LINES, LOG_BYTES)
      const lines = await readLastLines(join(dir, LOG_FILES.node), LOG_LINES, LOG_BYTES)
      return lines.map((line) => toLogEntry(source, line))
    }
  }
}

/** Each field is named here, so that a new field of the admin API does not become public by accident. */
function viewOverview(node: NodeView, admin: AdminSource, activity: Activity): Overview {
  const status = admin.status()
  const { version, publicKey, contractId, role, seq, sync, quorum, pace, users, pendingInputs, uptimeS } = status
  const { files, bytes } = admin.state()
  return {
    ...{ version, publicKey, contractId, role, seq, sync, quorum, pace, users, pendingInputs, uptimeS },
    ...(status.resilience && { resilience: status.resilience }),
    silenceMs: node.engine.status.silenceMs,
    state: { files, bytes },
    members: listMembers(node, admin, activity, status),
    ledgers: activity.ledgers,
    eventful: activity.eventful,
    conditions: status.conditions.map(({ code, severity, breaks, unready, causedBy }) => ({
      ...(causedBy && { causedBy }),
      code,
      severity,
      breaks,
      unready
    })),
    settings: AGREED_NUMBERS.map((name) => {
      const key = AGREED_KEYS[name]
      return { name, key, value: numberOf(node.chain.agreed, name), doc: CONFIG_KEYS[key].doc }
    }),
    program: node.chain.agreed.program ?? null,
    interface: node.chain.agreed.interface ?? 'fdlist',
    pending: status.pendingChanges
  }
}

function listMembers(node: NodeView, admin: AdminSource, activity: Activity, status: NodeStatus): Member[] {
  const { slow, notVoting } = status
  const { validators, observers } = admin.unl()
  return [...validators, ...observers].map(({ publicKey, role, self, connected, synced, seq }) => {
    const { relayed, relay, transport, latencyMs, unreached } = node.network.peer(publicKey)
    return {
      ...{ publicKey, connected, synced, seq, relayed, relay, transport, latencyMs, unreached },
      isSelf: self,
      isValidator: role === 'validator',
      isSlow: slow.some((finding) => finding.publicKey === publicKey && finding.explanation === undefined),
      absence: notVoting.find((absentee) => absentee.publicKey === publicKey)?.cause ?? null,
      participation: activity.participation.get(publicKey) ?? []
    }
  })
}

function viewDetails(node: NodeView, admin: AdminSource, names: Details['names']): Details {
  const { userUrls, conditions, undoneDeploy, lastDifference } = admin.status()
  const peers = admin.peers()
  const label = createLabeller(names, peers)
  const claims = listClaims(peers, names, (name, key) => `${name} (${key.slice(0, 16)})`)
  if (node.config.network.name) claims[node.publicKey] = node.config.network.name
  return {
    ...{ userUrls, peers, lastDifference },
    causes: listCauses(conditions).map((each) => ({ ...each, cause: label(each.cause), remedy: label(each.remedy) })),
    undone: undoneDeploy && describeUndone(undoneDeploy),
    failures: node.engine.status.recentFailures,
    stateRoot: node.state.committedRoot,
    names: { ...claims, ...names },
    userCount: node.gateway.server?.users().length ?? 0
  }
}
