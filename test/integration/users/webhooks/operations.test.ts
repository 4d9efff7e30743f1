/** Real stores, senders, event hubs and operations. The ledger store and the link between the nodes are stand-ins. */
import { createHmac } from 'node:crypto'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { examineSharing } from '../../../../src/operator/diagnosis/webhooks.ts'
import { operateIntegrations } from '../../../../src/operator/integrations.ts'
import { IntegrationStore } from '../../../../src/users/integrations/store.ts'
import { encodeDelivery } from '../../../../src/users/webhooks/messages.ts'
import { Webhooks, type WebhooksOptions } from '../../../../src/users/webhooks/service/webhooks.ts'
import { startReceiver } from '../../../helpers/webhook-receiver.ts'
import { MemoryArchive, startNode } from '../../../unit/users/events/rig.ts'
import { openStore } from '../../../unit/users/integrations/helpers.ts'
import { fakeReplies } from '../../../unit/users/webhooks/fake-replies.ts'

const until = (check: () => unknown) => vi.waitFor(check, { timeout: 30_000, interval: 5 })
const name = 'erp'
type Handler = (request: Uint8Array, from: string) => Promise<Uint8Array>

/** @param firstNew the first ledger from after the webhook's `add` */
async function prepare(firstNew = 1) {
  const archive = new MemoryArchive()
  const { hub, close: settle } = startNode(archive)
  const running = new Set<Webhooks>()
  const close = (lines: string) => {
    settle(lines)
    for (const each of running) each.ledgerClosed({ header: { seq: lastSeq(), proposals: [] } } as never)
  }
  const receiver = await startReceiver()
  const handlers = new Map<string, Handler>()
  const link = { isCut: false }
  /** No partner is lost until a test says so, however slow the machine is. */
  const failover = { stepMs: 2, holdMs: 20, leaseMs: 60_000, lostMs: 60_000 }
  const lastSeq = () => archive.ledgers.length - 1

  async function start(key: string, disk: { dir: string; meta: Uint8Array | null }) {
    const store = await IntegrationStore.open(disk.dir)
    const request = async (peer: string, _: string, body: Uint8Array) => {
      const answer = await handlers.get(peer)?.(body, key)
      return link.isCut || answer === undefined ? Promise.reject(new Error('not connected')) : answer
    }
    const webhooks = await Webhooks.open({
      ...{ dir: 'node', integrations: store, events: hub, failover, log: pino({ level: 'silent' }) },
      ledgers: {
        ...{
          first: () => 1,
          older: { awaited: null },
          firstSince: async () => firstNew,
          header: async () => ({}),
          tip: () => ({ seq: lastSeq() }),
          tipLink: () => ({ header: { timeMs: 0 } }),
          holdFrom() {}
        },
        getMeta: async (name: string) => (name === 'webhooks' ? disk.meta : null),
        putMeta: async (_: string, value: Uint8Array) => (disk.meta = value)
      },
      network: { publicKey: key, request, handle: (...given: unknown[]) => handlers.set(key, given[3] as Handler) },
      clock: { now: () => Date.now(), offsetMs: 0 },
      isCurrent: () => true,
      freeBytes: () => 1e12,
      backOff: { firstMs: 2, mostMs: 20, jitter: 0 }
    } as unknown as WebhooksOptions)
    webhooks.start()
    running.add(webhooks)
    onTestFinished(() => webhooks.stop())
    const operations = operateIntegrations(store, { lastSeq, nodeKey: () => key, webhooks })
    const shows = (wanted: object) => until(() => expect(operations.list()[0]).toMatchObject(wanted))
    return { key, disk, store, webhooks, shows, ...operations }
  }

  const create = async (digit: string) => start(digit.repeat(64), { dir: (await openStore()).dir, meta: null })
  const [a, b] = [await create('a'), await create('b')]
  const issued = await a.add({ name, webhook: { url: receiver.url, topics: ['a/*', 'b/*'] } })
  const cut = (isCut: boolean) => {
    link.isCut = isCut
    Object.assign(failover, isCut ? { leaseMs: 0, lostMs: 20 } : { leaseMs: 60_000, lostMs: 60_000 })
  }
  /** Emits an event, and waits until these nodes know that it is delivered. */
  const emit = async (value: number, ...nodes: (typeof a)[]) => {
    close(`a/x ${value}\n`)
    for (const node of nodes) await node.shows({ delivery: { seq: lastSeq() } })
  }
  const share = async () => b.import(await a.export({ name, to: b.key }))
  return { a, b, issued, receiver, close, emit, share, cut, start }
}

it.each([false, true])('shares a new webhook without its old events, if the link is cut: %s', async (isCut) => {
  const { a, b, receiver, emit, share, cut } = await prepare(3)
  await emit(1)
  cut(isCut)
  await share()
  await emit(2)
  await emit(3, a, b)
  expect(receiver.values()).toEqual(isCut ? [3, 3] : [3])
})

describe('an edit', () => {
  it('keeps the token and the waiting events, and shows the attempts', async () => {
    const { a, issued, receiver, emit } = await prepare()
    receiver.respond = (response) => response.writeHead(500).end('the table is locked')
    await emit(1)
    await a.shows({ attempts: Array(10).fill({ outcome: 'failed', status: 500, excerpt: 'the table is locked' }) })
    expect(JSON.stringify(a.webhooks.status())).not.toContain('locked')
    const other = await startReceiver()
    expect(await a.edit({ name, webhook: { url: other.url, topics: ['a/x'] } })).not.toHaveProperty('secret')
    await emit(2, a)
    expect([other.values(), a.store.findByToken(issued.token)?.webhook?.secret]).toEqual([[1, 2], issued.secret])
  })

  it('drops waiting events only when told to, and says how to get them back', async () => {
    const { a, receiver, close } = await prepare()
    receiver.respond = (response) => response.writeHead(500).end()
    close('a/x 1\nb/x 2\nb/x 3\n')
    await expect(a.edit({ name, webhook: { topics: ['a/*'] } })).rejects.toThrow('drops 2 waiting events')
    for (const webhook of [null, { api: true }]) await expect(a.edit({ name, webhook })).rejects.toThrow('drops 3')
    await expect(a.renew({ name, webhook: { topics: ['a/*'] } })).rejects.toThrow('drops 2 waiting events')
    expect(await a.renew({ name })).not.toHaveProperty('droppedEvents')
    const { droppedEvents } = await a.renew({ name, webhook: { topics: ['a/*'] }, dropWaiting: true })
    expect(droppedEvents).toEqual({ count: 2, from: 1 })
    expect(await a.edit({ name, webhook: null, dropWaiting: true })).toMatchObject({ droppedEvents: { count: 1 } })
  })

  it('signs with both secrets during the overlap, which a plain renewal ends', async () => {
    const { a, issued } = await prepare()
    const event = { id: 'evt', topic: 'a', value: Buffer.from('1'), seq: 1, index: 0, timeMs: 0 }
    const expectSigners = async (nowMs: number, ...secrets: (string | undefined)[]) => {
      const { headers, body } = encodeDelivery(
        (await IntegrationStore.open(a.disk.dir)).get(name).webhook!,
        event,
        nowMs
      )
      const sign = (secret = '') =>
        createHmac('sha256', Buffer.from(secret.slice(6), 'base64')).update(
          `evt.${headers['webhook-timestamp']}.${body}`
        )
      expect(headers['webhook-signature']).toBe(secrets.map((each) => `v1,${sign(each).digest('base64')}`).join(' '))
    }
    const { secret } = await a.edit({ name, newSecret: true, overlapMs: 3_600_000 })
    await expectSigners(Date.now(), secret, issued.secret)
    await expectSigners(Date.now() + 3_600_000, secret)
    await expectSigners(Date.now(), (await a.renew({ name })).secret)
  })
})

describe('a shared integration', () => {
  it('delivers each event once, through the loss and the return of a node, and a shutdown', async () => {
    const { a, b, receiver, emit, share, cut, start } = await prepare()
    await emit(1, a)
    await share()
    await emit(2, a, b)
    await expect(b.webhooks.skip(name)).rejects.toThrow(`run this at the node ${a.key}`)
    await a.webhooks.stop()
    cut(true)
    await emit(3, b)
    await b.shows({ sharing: { state: 'lost' } })
    cut(false)
    const restored = await start(a.key, { ...a.disk, meta: null })
    await emit(4, b, restored)
    await restored.shows({ delivery: { isStandby: true, delivered: 0 } })
    await b.webhooks.stop()
    await emit(5, restored)
    expect(receiver.values()).toEqual([1, 2, 3, 4, 5])
  })

  it('hands over a response whose reply has not run, so that the other node does not call again', async () => {
    const network = fakeReplies()
    const { a, b, issued, receiver, close, share } = await prepare()
    await a.edit({ name, webhook: { api: true, reply: true }, dropWaiting: true })
    await share()
    receiver.respond = (response) => response.end('paid')
    network.isHalted = true
    close(`~${issued.publicKey} a/x {}\n`)
    await a.shows({ delivery: { state: 'failing' } })
    await a.webhooks.stop()
    network.isHalted = false
    await b.shows({ delivery: { seq: 1 } })
    expect([receiver.got.length, network.replies]).toMatchObject([1, [{ body: 'paid' }]])
  })

  it('delivers at both while they are apart, at one afterwards, and goes back for either operator', async () => {
    const { a, b, receiver, emit, share, cut } = await prepare()
    await share()
    await emit(1, a, b)
    cut(true)
    await emit(2, a, b)
    cut(false)
    await b.shows({ delivery: { isStandby: true } })
    await emit(3, a, b)
    await b.webhooks.resume(name, 3)
    await until(() => expect(receiver.values()).toEqual([1, 2, 2, 3, 3]))
  })

  it('loses no event of a topic that only one node has got', async () => {
    const { a, b, receiver, emit, share, close, start } = await prepare()
    await share()
    await a.edit({ name, webhook: { topics: ['*'] } })
    await emit(1, a, b)
    await a.webhooks.stop()
    close('c/x 2\n')
    await emit(3, b)
    await emit(4, await start(a.key, a.disk))
    expect(receiver.values()).toContain(2)
  })

  it('skips no event of the new chain if it is shared while it is stopped at a fork', async () => {
    const { a, b, issued, receiver, close, emit, start } = await prepare()
    await a.webhooks.stop()
    for (const value of [1, 2]) close(`a/x ${value}\n`)
    const meta = Buffer.from(JSON.stringify({ [issued.publicKey]: { cursor: '2-1', stop: 'forked' } }))
    await b.import(await (await start(a.key, { ...a.disk, meta })).export({ name, to: b.key }))
    await emit(3, b)
    expect(receiver.values()).toEqual([1, 2, 3])
  })

  it('warns until a token is revoked at both, and no import brings it back', async () => {
    const { a, b, issued, share } = await prepare()
    await share()
    const old = await b.export({ name })
    const { token } = await a.renew({ name })
    for (const node of [a, b]) await node.shows({ sharing: { state: 'differs' } })
    expect(examineSharing('node', b.webhooks.sharing())).toMatchObject([{ state: 'warning' }])
    await expect(a.import(old)).rejects.toThrow('revoked here')
    await share()
    for (const node of [a, b]) await node.shows({ sharing: { state: 'ok' } })
    expect([issued.token, token].map((each) => b.store.findByToken(each)?.name)).toEqual([undefined, name])
    await expect(b.import(await a.export({ name, to: 'c'.repeat(64) }))).rejects.toThrow(`--to ${b.key}`)
    await b.shows({ sharing: { state: 'absent' } })
    await expect(b.import({ text: old.text.slice(0, -9) })).rejects.toThrow('damaged')
  })
})
