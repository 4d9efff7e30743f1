/**
 * Assembles what the users' port serves over HTTP. The server and the handlers are in `src/users/http`, and this file
 * connects them to the node's parts.
 *
 * A request first tries the API's routes. Any other path goes to the static files of the program's page, then to the
 * program itself if it has the http adapter, and last to the page's deep links.
 */

import type { Logger } from 'pino'
import type { Signer } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { wireOf } from '../../../base/model/wire.ts'
import type { Settlement } from '../../../engine/api/data.ts'
import type { AgreedChain, LedgerListener } from '../../../engine/api/engine.ts'
import type { Programs } from '../../../governance/deploy/programs.ts'
import type { SharedState } from '../../../storage/state/index.ts'
import { createEventsRoute } from '../../events/by-http.ts'
import type { EventService } from '../../events/types.ts'
import { IntegrationRequests, keysOf } from '../../integrations/batches.ts'
import type { SpoolDisk } from '../../integrations/spool.ts'
import type { IntegrationStore } from '../../integrations/store.ts'
import { Tokens } from '../../integrations/tokens.ts'
import { createUploadRoute } from '../../integrations/upload.ts'
import type { CutOff } from '../../reads/types.ts'
import type { Requests } from '../../requests/types.ts'
import { HttpCalls } from '../api/calls.ts'
import { createApiRoutes } from '../api/routes.ts'
import type { ApiNode } from '../api/types.ts'
import { createPageFallbacks } from '../pages.ts'
import type { HttpFallback, HttpRoute, HttpService } from '../types.ts'
import { createAdapterService } from './adapters/index.ts'
import { PageFiles } from './page-files.ts'
import { ProgramInForce, type ProgramParts } from './program-in-force.ts'
import { UNDATED_KEYS, UndatedKeys } from './undated-keys.ts'

export interface HttpParts extends ProgramParts {
  networkId: Hash
  signer: Signer
  chain: ProgramParts['chain'] & Pick<AgreedChain, 'dates'>
  programs: Pick<Programs, 'use' | 'settingsOr'>
  requests: Requests
  integrations: IntegrationStore
  spool: SpoolDisk
  state: SharedState
  subscriptions: EventService
  findCutOff: () => CutOff | null
  log: Logger
}

export function createHttpService(
  parts: HttpParts
): HttpService &
  LedgerListener & { settled(settlement: Settlement): void } & Pick<ProgramInForce, 'readsFrames' | 'isCommand'> {
  const { config, networkId, ledgers, chain, engine, requests, reads, integrations } = parts
  const program = new ProgramInForce(parts)
  const undatedKeys = new UndatedKeys(ledgers)
  const node: ApiNode = {
    networkId,
    nodeKey: config.keys.publicKey,
    recoveries: config.recoveries ?? [],
    requests,
    reads,
    facts: () => ({
      fullNetworkId: chain.dates.fullIdOf(networkId),
      ledger: { seq: ledgers.tip().seq, timeMs: ledgers.tipLink().header.timeMs },
      wireVersion: wireOf(chain.agreed),
      takesRequests: true,
      signedOnly: chain.agreed.signedOnly === true,
      inputBytes: engine.status.inputBytes
    }),
    invitesOneTimeUsers: () => parts.programs.settingsOr(config.contract.settings).includes('onetimeusers=true'),
    readsFrames: () => program.readsFrames(),
    expiryOf: (user) => undatedKeys.expiryOf(user),
    now: () => engine.status.nextLedgerTimeMs,
    ownNow: () => Math.max(ledgers.tipLink().header.timeMs + 1, Date.now())
  }
  // Integrations have a memory of their own, which strangers cannot fill.
  const keysOfIntegrations = new UndatedKeys(ledgers, UNDATED_KEYS, keysOf(integrations))
  // An imported integration has a past in ledgers that have been read without regard to it.
  integrations.onChange(({ before, after }) => before === undefined && after?.nodes && keysOfIntegrations.invalidate())
  const asIntegration = new IntegrationRequests(networkId, requests, keysOfIntegrations)
  const tokens = new Tokens(integrations)
  const calls = new HttpCalls(node, asIntegration)
  const routes: HttpRoute[] = [
    ...createApiRoutes(node, calls),
    createEventsRoute(parts.subscriptions, calls, node),
    createUploadRoute({ node, calls, requests: asIntegration, spool: parts.spool })
  ]
  const page = new PageFiles()
  const { files, deepLinks } = createPageFallbacks((names) => program.use((bin) => page.find(bin, names)))
  let local = { seq: 0, outputs: [] as Buffer[] }
  const adapter = createAdapterService({
    node,
    calls,
    signer: parts.signer,
    isValidator: () => chain.agreed.unl.includes(parts.signer.publicKey),
    integrations: asIntegration,
    spool: parts.spool,
    state: parts.state,
    findOptions: () => program.findHttpOptions(),
    server: {
      isRunning: () => engine.status.contract.serverMemory !== 'none',
      isAlone: () => engine.status.hasOwnServer,
      localOutputsOf: (seq) => (seq === local.seq ? local.outputs : [])
    },
    log: parts.log
  })
  const fallbacks: HttpFallback[] = [files, adapter, deepLinks]
  return {
    routes,
    fallbacks,
    admit: (exchange, serve) => tokens.admit(exchange, serve),
    readsFrames: node.readsFrames,
    isCommand: () => program.isCommand(),
    ledgerClosed: (ledger) => {
      if (typeof config.history === 'number' && integrations.list().length > 0) keysOfIntegrations.follow(ledger)
    },
    settled: (settlement) => {
      if (settlement.status === 'ok' && settlement.localOutputs?.length)
        local = { seq: settlement.ledger.header.seq, outputs: settlement.localOutputs }
    },
    findCutOff: parts.findCutOff
  }
}
