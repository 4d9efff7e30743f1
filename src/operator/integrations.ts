/** What an operator does with integrations. A running node and a command on a stopped one both use this. */
import type { Logger } from 'pino'
import { IntegrationError } from '../users/integrations/records.js'
import type { IntegrationStore, Issued } from '../users/integrations/store.js'
import type { Integration } from '../users/integrations/types.js'
import { AdminError } from './admin-api/errors.js'
import type { IntegrationOperations, IntegrationRow, IssuedIntegration } from './admin-api/integrations.js'

function rowOf({ name, publicKey, addedMs, webhook }: Integration): IntegrationRow {
  if (webhook === undefined) return { name, publicKey, addedMs }
  const { url, topics, method, headers, reply } = webhook
  const shown = { origin: new URL(url).origin, topics, method, headers: Object.keys(headers), reply }
  return { name, publicKey, addedMs, webhook: shown }
}

function refuse(error: unknown): never {
  throw error instanceof IntegrationError ? new AdminError('refused', error.message) : error
}

/** @param lastSeq returns the node's last ledger, after which a new webhook begins */
export function operateIntegrations(
  store: IntegrationStore,
  lastSeq: () => number,
  log?: Logger
): IntegrationOperations {
  const note = (integration: Integration, what: string): IntegrationRow => {
    log?.info({ integration: integration.name, user: integration.publicKey }, `an integration is ${what}`)
    return rowOf(integration)
  }
  const issue = async (issuing: Promise<Issued>, what: string): Promise<IssuedIntegration> => {
    const { integration, token, before } = await issuing.catch(refuse)
    const { webhook } = integration
    const issued = { ...note(integration, what), token, ...(webhook && { secret: webhook.secret }) }
    const dropped = Object.keys(before?.webhook?.headers ?? {}).filter(
      (name) => !issued.webhook?.headers.includes(name)
    )
    return dropped.length === 0 ? issued : { ...issued, droppedHeaders: dropped }
  }
  return {
    list: () => store.list().map(rowOf),
    add: ({ name, webhook }) => issue(store.add(name, webhook, lastSeq()), 'added'),
    renew: ({ name, webhook }) => issue(store.renew(name, webhook, lastSeq()), 'renewed'),
    remove: async ({ name }) => note(await store.remove(name).catch(refuse), 'removed')
  }
}
