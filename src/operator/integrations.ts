/** What an operator does with integrations. A running node and a command on a stopped one both use this. */
import type { Logger } from 'pino'
import type { PublicKey } from '../base/model/index.ts'
import { formatCount } from '../base/util/format.ts'
import { IntegrationError, parseRecords } from '../users/integrations/records.ts'
import { isRemovedKey } from '../users/integrations/removed-key.ts'
import type { IntegrationStore, Issued } from '../users/integrations/store.ts'
import type { Integration } from '../users/integrations/types.ts'
import { targetOf } from '../users/webhooks/receiver.ts'
import type { Webhooks } from '../users/webhooks/service/webhooks.ts'
import { mayDrop } from '../users/webhooks/waiting.ts'
import { AdminError } from './admin-api/errors.ts'
import type { EditedIntegration, IntegrationOperations, IntegrationRow } from './admin-api/integrations.ts'

export interface IntegrationHost {
  /** The node's last ledger, before which no new webhook begins. */
  lastSeq(): number
  nodeKey(): PublicKey | Promise<PublicKey>
  /** How far a stopped node has delivered a webhook. */
  storedSeq?: ((user: PublicKey, start: Integration['webhook']) => Promise<number | undefined>) | undefined
  /** Only a running node has these two. */
  webhooks?: Pick<Webhooks, 'status' | 'sharing' | 'attemptsOf' | 'countDropped' | 'isNew'>
  log?: Logger
}

function rowOf({ name, publicKey, addedMs, nodes, isHeld, webhook }: Integration): IntegrationRow {
  const user = { name, publicKey, addedMs, ...(nodes && { nodes }), ...(isHeld && { isHeld }) }
  if (webhook === undefined) return user
  const { url, topics, method, headers, reply, api, maxAttempts, previous } = webhook
  const shown = { origin: new URL(url).origin, topics, method, headers: Object.keys(headers), reply }
  const overlap = previous && previous.untilMs > Date.now() && { overlapsUntilMs: previous.untilMs }
  return { ...user, webhook: { ...shown, ...(api && { api }), ...(maxAttempts && { maxAttempts }), ...overlap } }
}

/** Turns the operator's mistakes into refusals. */
export const refusing =
  <Request, Answer>(work: (request: Request) => Promise<Answer>) =>
  (request: Request): Promise<Answer> =>
    work(request).catch((error: unknown) => {
      throw error instanceof IntegrationError ? new AdminError('refused', error.message) : error
    })

function parseExport(text: string): Integration {
  try {
    const [integration, other] = parseRecords(text)
    if (integration?.nodes !== undefined && other === undefined) return integration
    if (integration !== undefined && other === undefined && isRemovedKey(text)) return integration
  } catch (error) {
    if (!(error instanceof IntegrationError)) throw error
  }
  throw new IntegrationError('This is not the output of `hp-p2p integration export`, or it is damaged.')
}

export function operateIntegrations(store: IntegrationStore, host: IntegrationHost): IntegrationOperations {
  const { lastSeq, nodeKey, webhooks, log } = host

  async function deliveredSeqOf({ name, publicKey, webhook }: Integration): Promise<number | undefined> {
    const status = webhooks?.status().find((each) => each.name === name)
    if (status === undefined) return await host.storedSeq?.(publicKey, webhook)
    // After a fork, the cursor counts the ledgers of another chain.
    if (status.lastError?.code !== 'forked' || status.state !== 'stopped') return status.seq
    return status.resumeFrom === null ? undefined : status.resumeFrom - 1
  }

  function note(integration: Integration, what: string): IntegrationRow {
    log?.info({ integration: integration.name, user: integration.publicKey }, `an integration is ${what}`)
    return rowOf(integration)
  }

  function describe({ integration, before }: Omit<Issued, 'token'>, what: string): EditedIntegration {
    const { secret, headers = {} } = integration.webhook ?? {}
    const droppedHeaders = Object.keys(before?.webhook?.headers ?? {}).filter((name) => !Object.hasOwn(headers, name))
    const [oldPath, path] = [before, integration].map((each) => each?.webhook && targetOf(each.webhook.url))
    return {
      ...note(integration, what),
      ...(oldPath && path && oldPath !== path && { hasNewPath: true }),
      ...(secret !== undefined && secret !== before?.webhook?.secret && { secret }),
      ...(droppedHeaders.length > 0 && { droppedHeaders })
    }
  }

  /** Returns a check for the store, and what it has found. */
  function guardWaiting(isAllowed = false) {
    const found: Pick<EditedIntegration, 'droppedEvents'> = {}
    const check = async (before: Integration, { webhook }: Integration): Promise<void> => {
      if (before.webhook === undefined || !mayDrop(before.webhook, webhook)) return
      const seq = await deliveredSeqOf(before)
      const count = (await webhooks?.countDropped(before, webhook)) ?? null
      if (count === 0) return
      const loss =
        count === null
          ? `may drop waiting events of ${before.name}, which ${webhooks ? 'the node cannot count now' : 'only a running node can count'}`
          : `drops ${formatCount(count, 'waiting event')} of ${before.name}`
      if (!isAllowed)
        throw new IntegrationError(`This change ${loss}. Let the webhook catch up first, or add --drop-waiting.`)
      log?.warn(`the operator's change ${loss}, after ledger ${seq}`)
      found.droppedEvents = { count, from: seq === undefined ? null : seq + 1 }
    }
    return { check, found }
  }

  return {
    list: () => {
      const [deliveries, sharings] = [webhooks?.status(), webhooks?.sharing()]
      return store.list().map((each) => ({
        ...rowOf(each),
        sharing: sharings?.find(({ name }) => name === each.name),
        delivery: deliveries?.find(({ name }) => name === each.name),
        attempts: each.webhook && webhooks?.attemptsOf(each)
      }))
    },
    add: refusing(async ({ name, webhook }) => {
      const issued = await store.add(name, webhook, lastSeq())
      return { ...describe(issued, 'added'), token: issued.token }
    }),
    renew: refusing(async ({ name, webhook, overlapMs, dropWaiting }) => {
      // A renewal that leaves the webhook as it is drops nothing, so nothing stands in the way of revoking a token.
      const { check, found } = guardWaiting(dropWaiting)
      const issued = await store.renew(name, webhook, lastSeq(), { overlapMs, check })
      return { ...describe(issued, 'renewed'), token: issued.token, ...found }
    }),
    edit: refusing(async ({ name, unshare, dropWaiting, confirm, ...edit }) => {
      if (confirm) {
        const confirmed = await store.confirm(name)
        return { ...describe(confirmed, 'confirmed'), ...(confirmed.before?.isHeld && { wasHeld: true as const }) }
      }
      if (edit.newSecret && !edit.webhook && store.get(name).webhook === undefined)
        throw new IntegrationError(`The integration ${name} has no webhook, and so no secret.`)
      const { check, found } = guardWaiting(dropWaiting)
      const edited = await store.edit(name, { ...edit, check, ...(unshare && { nodes: null }) }, lastSeq())
      return { ...describe(edited, 'edited'), ...found }
    }),
    export: refusing(async ({ name, to }) => {
      const [own, { nodes = [], isHeld }] = [await nodeKey(), store.get(name)]
      if (isHeld)
        throw new IntegrationError(
          `${name} comes from a backup, and may have been revoked since: confirm or renew it first.`
        )
      if (to === own || (to === undefined && !nodes.includes(own)))
        throw new IntegrationError('Name the other node with --to KEY: `hp-p2p id` shows its public key there.')
      if (to !== undefined && !(nodes.includes(own) && nodes.includes(to)))
        await store.edit(name, { nodes: [own, to] }, lastSeq())
      const { webhook, ...user } = store.get(name)
      note(user, 'exported')
      // The other node begins here if it never hears from this one.
      const seq = webhooks?.isNew(user) ? undefined : await deliveredSeqOf(store.get(name))
      const start = seq !== undefined && { afterSeq: seq, addedMs: undefined }
      const record = { ...user, webhook: webhook && { ...webhook, ...start } }
      return { text: JSON.stringify({ integrations: [record] }) }
    }),
    import: refusing(async ({ text, dropWaiting }) => {
      const [integration, own] = [parseExport(text), await nodeKey()]
      if (integration.nodes?.includes(own) === false)
        throw new IntegrationError(`This export is meant for another node: export it again with --to ${own}.`)
      const { check, found } = guardWaiting(dropWaiting)
      await store.import(integration, check)
      return { ...note(integration, 'imported'), ...found }
    }),
    remove: refusing(async ({ name }) => {
      const { integration, keptIn } = await store.remove(name)
      return { ...note(integration, 'removed'), keptIn }
    })
  }
}
