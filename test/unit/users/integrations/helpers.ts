import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { openBatch, REQUEST_BATCH } from '../../../../src/base/codec/index.ts'
import { decodeRequestBatch } from '../../../../src/base/codec/request-batch.ts'
import type { RequestAnswer } from '../../../../src/base/model/index.ts'
import { HttpCalls } from '../../../../src/users/http/api/calls.ts'
import { createApiRoutes } from '../../../../src/users/http/api/routes.ts'
import { UNDATED_KEYS, UndatedKeys } from '../../../../src/users/http/service/undated-keys.ts'
import type { HttpFallback, HttpRoute, HttpService } from '../../../../src/users/http/types.ts'
import { IntegrationRequests, keysOf } from '../../../../src/users/integrations/batches.ts'
import { IntegrationStore } from '../../../../src/users/integrations/store.ts'
import { Tokens } from '../../../../src/users/integrations/tokens.ts'
import { createUploadRoute } from '../../../../src/users/integrations/upload.ts'
import type { SearchedLedgers } from '../../../../src/users/requests/service/old-batches.ts'
import type { Outcome, Requests, Submission } from '../../../../src/users/requests/types.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { NETWORK_ID } from '../helpers.ts'
import { NOW_MS, startHttp } from '../http/helpers.ts'

export async function openStore() {
  const dir = await makeTempDir()
  await mkdir(join(dir, 'cfg'))
  return { dir, store: await IntegrationStore.open(dir) }
}

type Input = ReturnType<typeof openBatch>

/** Takes idempotent batches by the rules of protocols/requests.md. */
export class ModelChain {
  readonly ledgers: { header: { seq: number; timeMs: number; taken?: object }; inputs: Input[] }[] = [
    { header: { seq: 0, timeMs: NOW_MS }, inputs: [] }
  ]
  readonly #taken = new Map<string, { seq: number; nonce: string; answer: RequestAnswer | null }>()
  contract = async (_user: string, payload: Uint8Array): Promise<RequestAnswer | null> => ({ kind: 'text', payload })

  get timeMs(): number {
    return this.ledgers.at(-1)!.header.timeMs
  }

  async close(afterMs: number, offered: Submission[]): Promise<void> {
    const [seq, timeMs] = [this.ledgers.length, this.timeMs + afterMs]
    const inputs: Input[] = []
    for (const { user, content, signature } of offered) {
      const input = openBatch(user, content, signature)
      const { claim = input.id, expiryMs, nonce } = input.batch
      if (expiryMs < timeMs || expiryMs > timeMs + REQUEST_BATCH.lifeMs || this.#taken.has(claim)) continue
      inputs.push(input)
      this.#taken.set(claim, {
        seq,
        nonce,
        answer: await this.contract(user, decodeRequestBatch(content).messages[0]!)
      })
    }
    this.ledgers.push({ header: { seq, timeMs, taken: { hash: String(seq) } }, inputs })
  }

  /** Returns null while a ledger may still take the batch. */
  outcomeOf({ user, content, signature }: Submission): Outcome | null {
    const { id, batch } = openBatch(user, content, signature)
    const taken = this.#taken.get(batch.claim ?? id)
    if (taken === undefined)
      return batch.expiryMs > this.timeMs ? null : { status: 'not_executed', code: 'expired', reason: '' }
    if (taken.nonce === batch.nonce) return { status: 'answered', seq: taken.seq, answers: [taken.answer] }
    return { status: 'refused', code: 'key_reused', reason: '', nonceThatRan: taken.nonce }
  }

  /** Closes a ledger for the batch at once. */
  submit = async (submission: Submission): Promise<Outcome> => {
    await this.close(1, [submission])
    return this.outcomeOf(submission)!
  }

  /** @param view the first ledger that the node has, and how many it lags behind */
  startNode(store: Pick<IntegrationStore, 'list'>, requests: Requests, view = { first: 0, lag: 0 }) {
    const at = (seq: number) => (seq < view.first ? undefined : this.ledgers[seq])
    const ledgers = {
      tip: () => ({ seq: Math.max(0, this.ledgers.length - 1 - view.lag) }),
      header: async (seq: number) => at(seq)?.header ?? null,
      get: async (seq: number) => (at(seq) ? { ledger: at(seq) } : null)
    }
    const memory = new UndatedKeys(ledgers as unknown as SearchedLedgers, UNDATED_KEYS, keysOf(store))
    return new IntegrationRequests(NETWORK_ID, requests, memory)
  }
}

/** A real server with one integration, before a model of the chain. */
export async function startWithToken() {
  const { dir, store } = await openStore()
  const [view, spool] = [
    { first: 0, lag: 0 },
    { folder: dir, spareBytes: () => 1e12 }
  ]
  const { integration, token } = await store.add('erp', undefined, 0)
  const [tokens, chain] = [new Tokens(store), new ModelChain()]
  const [routes, fallbacks]: [HttpRoute[], HttpFallback[]] = [[], []]
  const http: HttpService = { routes, fallbacks, admit: (exchange, serve) => tokens.admit(exchange, serve) }
  const started = await startHttp({ http })
  const { node } = started
  node.decide = chain.submit
  const requests = chain.startNode(store, node.requests, view)
  const calls = new HttpCalls(node, requests)
  routes.push(...createApiRoutes(node, calls), createUploadRoute({ node, calls, requests, spool }))
  const headers = { Authorization: `Bearer ${token}` }
  return {
    ...started,
    view,
    spool,
    routes,
    fallbacks,
    calls,
    chain,
    store,
    token,
    headers,
    user: integration.publicKey
  }
}
