/**
 * The composition root. It opens the layers from the disk upwards, and then starts them. Each layer assembles its own
 * parts, and registers them with `Lifecycle`, which stops them in reverse order. No data passes through this file.
 *
 * docs/development/architecture.md has the picture, and src/engine/api/engine.ts the interface in its middle.
 */

import type { Logger } from 'pino'
import { StrayErrors } from '../base/util/stray-errors.ts'
import { isDiskFull } from '../base/util/thrown.ts'
import type { NodeConfig } from '../config/index.ts'
import { Lifecycle } from '../engine/lifecycle/lifecycle.ts'
import { isVitalError, openStores } from '../engine/replication/open.ts'
import { openGovernance, openMembership } from '../governance/open.ts'
import { checkStateBeforeFirstStart } from '../governance/programs/initial-state-secrets.ts'
import type { AdminSource } from '../operator/admin-api/index.ts'
import { Lateness } from '../operator/diagnosis/lateness.ts'
import { serveOperator, watchQuorum } from '../operator/index.ts'
import type { NodeView } from '../operator/node-view.ts'
import { diskFullError } from '../storage/state/index.ts'
import { IntegrationStore } from '../users/integrations/store.ts'
import { openUsers, type Users } from '../users/open.ts'
import { networkOptions } from './network-options.ts'
import type { Platform } from './platform.ts'

export interface HotPocketNode extends NodeView {
  readonly admin: AdminSource
  readonly requests: Users['requests']
}

/** Starts a node. When a part cannot start, this closes the parts before it and rejects. */
export async function openNode(
  config: NodeConfig,
  log: Logger,
  platform: Platform,
  strayErrors = new StrayErrors(log)
): Promise<HotPocketNode> {
  const startedAtMs = Date.now()
  const lifecycle = new Lifecycle(config.dir, log)
  try {
    // Disk
    await checkStateBeforeFirstStart(config, log)
    const lock = await platform.lockDirectory(config.dir)
    lifecycle.onStop('lock', () => lock.release())
    const disk = await openStores(config, log, lifecycle, platform)
    const membership = await openMembership(disk.stores)
    const integrations = await IntegrationStore.open(config.dir)

    // Network, to which no peer can connect yet
    const network = await platform.openNetwork(networkOptions(disk, membership))
    lifecycle.onStop('network', () => network.stop())
    const context = { ...disk.stores, network }

    // Governance, and the engine, which takes it as an argument
    const governance = await openGovernance(context, membership)
    const engine = await disk.openEngine(network, governance)
    const replica = { ...context, ...governance, engine, integrations, startedAtMs, strayErrors }

    // Users
    const findCutOff = watchQuorum(replica)
    const { createUserServer, createRunner } = platform
    const users = await openUsers({ ...replica, findCutOff, createUserServer, createRunner })

    // Start. Peers are admitted this late because their traffic would slow down every step above.
    await engine.servePeers()
    await users.servePeers()
    strayErrors.tolerate({ isFatal: isVitalError, onFlood: (ms) => network.shutOutUntrusted(ms) })
    await users.listen()
    await network.start()
    engine.start()
    governance.wire.hasten(governance.approvals.own, engine)

    // Operator
    const node = { ...replica, ...users, lateness: new Lateness() }
    return { ...node, admin: await serveOperator(node, lock, platform.createAdminServer) }
  } catch (error) {
    await lifecycle.stop()
    throw isDiskFull(error) ? diskFullError(config.dir, error) : error
  }
}
