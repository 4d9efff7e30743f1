/** Senders on a real event hub and a real store of integrations. The ledger store is a stand-in. */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import type { Ledger } from '../../../../src/base/model/index.ts'
import type { WebhookStatus } from '../../../../src/base/model/webhook.ts'
import { adviseOnWebhook, describeWebhook } from '../../../../src/operator/admin-api/webhook-words.ts'
import { examineWebhooks } from '../../../../src/operator/diagnosis/webhooks.ts'
import { IntegrationStore } from '../../../../src/users/integrations/store.ts'
import { HOLD, Webhooks, type WebhooksOptions } from '../../../../src/users/webhooks/service/webhooks.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { startReceiver } from '../../../helpers/webhook-receiver.ts'
import { MemoryArchive, startNode } from '../events/rig.ts'
import { fakeReplies } from './fake-replies.ts'

const until = (check: () => unknown) => vi.waitFor(check, { timeout: 20_000, interval: 5 })

afterEach(() => void vi.useRealTimers())

/** Ledger N has the time N seconds. The machine's clock is decades ahead of that. */
async function prepare(archive = new MemoryArchive(), addedAtMs = 0) {
  const dir = await makeTempDir()
  await mkdir(join(dir, 'cfg'))
  const receiver = await startReceiver()
  const integrations = await IntegrationStore.open(dir)
  const { integration } = await integrations.add('erp', { url: receiver.url, topics: ['a/*'] }, 0)
  const disk = { meta: null as Uint8Array | null, heldFrom: Number.NaN, freeBytes: 1e12 }
  const metas = new Map<string, Uint8Array>()
  const clock = { now: () => Date.now(), offsetMs: addedAtMs - Number(integration.webhook?.addedMs) }
  const start = async (more: Partial<WebhooksOptions> = {}) => {
    // Strangers hold every subscription that this node allows.
    const node = startNode(archive, { limits: { connections: 0, connectionsPerAddress: 0 } })
    const ledgers = {
      history: 200,
      first: () => archive.firstSeq,
      older: {
        get awaited() {
          return archive.awaitsOlder() ? { first: 1 } : null
        }
      },
      header: async (seq: number) => ({ timeMs: 1000 * seq }),
      tip: () => ({ seq: archive.ledgers.length - 1 }),
      firstSince: async (timeMs: number) =>
        Math.min(archive.ledgers.length, Math.max(archive.firstSeq, Math.ceil(timeMs / 1000))),
      holdFrom: (seq: number) => (disk.heldFrom = seq),
      getMeta: async (name: string) => (name === 'webhooks' ? disk.meta : metas.get(name)),
      putMeta: async (name: string, value: Uint8Array) => {
        if (name === 'webhooks') disk.meta = value
        else metas.set(name, value)
      }
    }
    const webhooks = await Webhooks.open({
      dir: 'my node',
      ledgers,
      integrations,
      events: node.hub,
      network: { handle: () => {} },
      clock,
      engine: { status: { proposerOf: (hash: string) => (hash === 'held' ? 'validator' : undefined) } },
      isCurrent: () => true,
      freeBytes: () => disk.freeBytes,
      backOff: { firstMs: 2, mostMs: 20, jitter: 0 },
      log: pino({ level: 'silent' }),
      ...more
    } as unknown as WebhooksOptions)
    webhooks.start()
    onTestFinished(() => webhooks.stop())
    const status = () => webhooks.status()[0] as WebhookStatus
    const reaches = (wanted: object) => until(() => expect(status()).toMatchObject(wanted))
    const close = (lines: string, proposal: 'held' | 'unseen' = 'held') => {
      node.close(lines)
      const { seq } = ledgers.tip()
      webhooks.ledgerClosed({ header: { seq, timeMs: 1000 * seq, proposals: [proposal] } } as Ledger)
    }
    const address = (lines: string) => close(lines.replace(/^(?=.)/gm, `~${integration.publicKey} `))
    const fetch = (...values: number[]) => {
      for (const value of values) close(`a/x ${value}\n`, 'unseen')
    }
    return { ...node, close, address, fetch, webhooks, status, reaches }
  }
  const restore = (backup: Uint8Array | null) => {
    disk.meta = backup
    metas.set('restored-ms', Buffer.from('0'))
  }
  return { archive, receiver, integrations, user: integration.publicKey, disk, clock, start, restore }
}

it('delivers its topics and private events in order, and repeats each until it succeeds', async () => {
  const { receiver, user, start } = await prepare()
  receiver.respond = (response) => response.writeHead(receiver.got.length % 3 === 0 ? 204 : 500).end()
  const { close, reaches } = await start()
  close(`a/x 1\nb/x 0\n~${user} a/y 2\n~${'0'.repeat(64)} a/y 0\n`)
  close('a/z {"text":",\\"seq\\":9,\\"index\\":9"}\n')
  await reaches({ state: 'ok', seq: 2, delivered: 3, failed: 6, lastError: { code: 'status_500' } })
  const thrice = (each: unknown) => [each, each, each]
  expect(receiver.values()).toEqual([1, 2, { text: ',"seq":9,"index":9' }].flatMap(thrice))
  expect(receiver.got.map(({ id }) => id)).toEqual(['evt_1_1000_0', 'evt_1_1000_2', 'evt_2_2000_0'].flatMap(thrice))
})

it('begins at its add on a node that is behind, also across a restart and without its stored progress', async () => {
  const { receiver, disk, start } = await prepare(undefined, 3500)
  const first = await start()
  first.fetch(1, 2)
  await first.webhooks.stop()
  const second = await start()
  second.fetch(3, 4, 5)
  await second.reaches({ seq: 5 })
  await second.webhooks.stop()
  disk.meta = null
  await (await start()).reaches({ seq: 5 })
  expect(receiver.values()).toEqual([4, 5, 4, 5])
})

it('delivers a ledger that it sees being decided, whatever its time, and older ones on request', async () => {
  const { receiver, start } = await prepare(undefined, 3_600_000)
  const { fetch, close, reaches, webhooks } = await start()
  fetch(1, 2)
  close('a/x 3\n')
  await reaches({ seq: 3 })
  await webhooks.resume('erp', 2)
  await until(() => expect(receiver.values()).toEqual([3, 2, 3]))
})

it('loses no event to a fast clock at an observer that only fetches its ledgers', async () => {
  const { receiver, integrations, start } = await prepare()
  const peer = { seq: 2, clockOffsetMs: 0 }
  const network = { handle: () => {}, peers: () => [peer] } as unknown as WebhooksOptions['network']
  const { fetch, reaches, webhooks } = await start({ network, clock: { now: Date.now, offsetMs: null } })
  fetch(1, 2, 3)
  await reaches({ seq: 3 })
  await integrations.edit('erp', { webhook: null }, 3)
  await until(() => expect(webhooks.status()).toEqual([]))
  await integrations.edit('erp', { webhook: { url: receiver.url, topics: ['a/*'] } }, 3)
  await reaches({ seq: 3 })
  fetch(4)
  await reaches({ seq: 4 })
  expect(receiver.values()).toEqual([3, 4])
})

it('waits for the backfill only as far as its add, and stops if that is pruned', async () => {
  const { archive, receiver, disk, start } = await prepare(undefined, 2500)
  archive.ledgers.push('a/x 1\n', 'a/x 2\n', 'a/x 3\n', 'a/x 4\n')
  archive.firstSeq = 4
  const pruned = await start()
  await pruned.reaches({ state: 'stopped', lastError: { code: 'pruned' }, resumeFrom: 4 })
  await pruned.webhooks.resume('erp', 4)
  await pruned.reaches({ seq: 4 })
  await pruned.webhooks.stop()
  disk.meta = null
  archive.awaitsOlder = () => true
  const { fetch, reaches } = await start()
  archive.firstSeq = 3
  fetch(5)
  await reaches({ state: 'ok', seq: 5 })
  expect(receiver.values()).toEqual([4, 3, 4, 5])
})

it('does not inherit the cursor of a webhook that was removed while the node was stopped', async () => {
  const { archive, receiver, integrations, clock, start } = await prepare()
  const first = await start()
  first.fetch(1)
  await first.reaches({ seq: 1 })
  await first.webhooks.stop()
  archive.ledgers.push('a/x 2\n')
  vi.setSystemTime(3500 - clock.offsetMs)
  await integrations.edit('erp', { webhook: null }, 2)
  await integrations.edit('erp', { webhook: { url: receiver.url, topics: ['a/*'] } }, 2)
  const { fetch, reaches } = await start()
  fetch(3, 4)
  await reaches({ seq: 4 })
  expect(receiver.values()).toEqual([1, 4])
})

it('skips only the event that fails, goes on after a restart, and begins again at a ledger', async () => {
  const { receiver, start } = await prepare()
  receiver.respond = (response, { data }) => response.writeHead(data === 2 ? 422 : 200).end()
  const first = await start()
  await expect(first.webhooks.skip('erp')).rejects.toThrow('No event of erp is failing')
  first.close('a/x 1\na/x 2\na/x 3\n')
  await first.reaches({ state: 'failing', event: 'evt_1_1000_1', seq: 0 })
  await first.webhooks.stop()
  const { webhooks, reaches } = await start()
  await reaches({ state: 'failing', delivered: 0 })
  await expect(webhooks.skip('erp', 'evt_1_1000_0')).rejects.toThrow('none was skipped')
  expect(await webhooks.skip('erp', 'evt_1_1000_1')).toEqual({ skipped: 'evt_1_1000_1' })
  await reaches({ state: 'ok', seq: 1 })
  expect(receiver.values().filter((value) => value !== 2)).toEqual([1, 3])
  receiver.respond = (response) => response.end()
  await expect(webhooks.resume('erp', 3)).rejects.toThrow('to 2, the next one')
  await webhooks.resume('erp', 1)
  await reaches({ delivered: 4 })
  expect(receiver.values().slice(-3)).toEqual([1, 2, 3])
})

it('stops at a 410 until it is resumed, and takes a new URL and its removal at once', async () => {
  const { receiver, integrations, disk, start } = await prepare()
  receiver.respond = (response) => response.writeHead(410).end()
  const { close, webhooks, reaches } = await start()
  close('a/x 1\n')
  await reaches({ state: 'stopped', lastError: { code: 'gone' }, failed: 1 })
  receiver.respond = () => {}
  await webhooks.resume('erp')
  await until(() => expect(receiver.values()).toEqual([1, 1]))
  const other = await startReceiver()
  await integrations.renew('erp', { url: other.url }, 1)
  await reaches({ state: 'ok', delivered: 1 })
  expect(other.values()).toEqual([1])
  await integrations.remove('erp')
  await until(() => expect([webhooks.status(), disk.heldFrom]).toEqual([[], Number.POSITIVE_INFINITY]))
})

it.for([
  ['pruned', '1-1000', 3],
  ['forked', '3-2500', 3]
] as const)('stops at the gap %s, also after a restart, and its advice loses no more', async ([code, cursor, from]) => {
  const { archive, receiver, user, disk, start } = await prepare()
  archive.ledgers.push('a/x 1\n', 'a/x 2\n', 'a/x 3\n', 'a/x 4\n')
  if (code === 'pruned') archive.firstSeq = 3
  disk.meta = Buffer.from(JSON.stringify({ [user]: { cursor } }))
  const stopped = { state: 'stopped', lastError: { code }, resumeFrom: from }
  const first = await start()
  await first.reaches(stopped)
  await first.webhooks.stop()
  const { webhooks, status, reaches } = await start()
  expect(status()).toMatchObject(stopped)
  const command = `hp-p2p integration resume 'my node' erp --from ${from}`
  expect(adviseOnWebhook(status(), 'my node')).toContain(command)
  await expect(webhooks.skip('erp')).rejects.toThrow(command)
  await expect(webhooks.resume('erp')).rejects.toThrow(`--from ${from}`)
  expect(receiver.got).toEqual([])
  await webhooks.resume('erp', from)
  await reaches({ state: 'ok', seq: 4 })
  expect(receiver.values()).toEqual([3, 4])
})

it('holds its ledgers for a week of lag, across restarts, unless the disk is almost full', async () => {
  vi.useFakeTimers({ toFake: ['Date', 'setInterval', 'clearInterval'] })
  const { receiver, disk, start } = await prepare()
  receiver.respond = (response, { data }) => response.writeHead(data === 1 ? 200 : 503).end()
  const review = async (heldFrom: number) => {
    vi.advanceTimersByTime(5000)
    await until(() => expect(disk.heldFrom).toBe(heldFrom))
  }
  const first = await start()
  for (const value of [1, 2]) first.close(`a/x ${value}\n`)
  await first.reaches({ state: 'failing', seq: 1 })
  await review(1)
  await first.reaches({ keptUntilMs: expect.any(Number) })
  const { keptUntilMs } = first.status()
  disk.freeBytes = HOLD.freeBytes - 1
  await review(Number.POSITIVE_INFINITY)
  disk.freeBytes = HOLD.freeBytes
  await first.webhooks.stop()
  const { reaches } = await start()
  expect(disk.heldFrom).toBe(1)
  await reaches({ state: 'failing', keptUntilMs })
  vi.setSystemTime(Date.now() + HOLD.mostMs)
  await review(Number.POSITIVE_INFINITY)
  await reaches({ keptUntilMs: 0 })
  receiver.respond = (response) => response.end()
  await until(async () => {
    vi.advanceTimersByTime(5000)
    expect(disk.heldFrom).toBe(2)
  })
})

it("goes on after an API's final error, and shows it", async () => {
  const { receiver, integrations, start } = await prepare()
  await integrations.edit('erp', { webhook: { api: true } }, 0)
  receiver.respond = (response, { body }) => response.writeHead(body === '1' ? 402 : 200).end()
  const { address, reaches } = await start()
  address('a/x "no call"\na/x {"json":1}\na/x {"json":2}\n')
  await reaches({ state: 'ok', seq: 1, rejected: 2, lastError: { code: 'status_402' } })
  expect(receiver.got.map(({ body }) => body)).toEqual(['1', '2'])
})

it('with replies, shows the latest error, warns of a wrong URL, and says what is not sent or answered', async () => {
  fakeReplies()
  const { receiver, integrations, start } = await prepare()
  const { integration } = await integrations.edit('erp', { webhook: { api: true, reply: true } }, 0)
  receiver.respond = (response, { body }) => response.writeHead(Number(body)).end()
  const { address, reaches, status, webhooks } = await start()
  const emit = (...codes: number[]) => address(codes.map((code) => `a/x {"json":${code}}\n`).join(''))
  const warns = () => JSON.stringify(examineWebhooks('node', [status()])).includes('webhook-not-found')
  emit(401, 404, 200, 404, 405)
  await reaches({ state: 'failing', lastError: { code: 'status_401' } })
  expect(await webhooks.skip('erp')).toMatchObject({ expectsReply: true })
  await reaches({ seq: 1, lastError: { code: 'status_405' } })
  expect(warns()).toBe(false)
  emit(404)
  await reaches({ seq: 2, notFound: 3 })
  await webhooks.resume('erp', 2)
  await until(() => expect(webhooks.attemptsOf(integration).at(-1)?.outcome).toBe('unsent'))
  expect(warns()).toBe(true)
  await integrations.edit('erp', { webhook: { url: `${receiver.url}/v2` } }, 2)
  await until(() => expect(warns()).toBe(false))
})

it('makes no API call for an event that is not addressed, and warns until that topic is private or a week has passed', async () => {
  const { receiver, integrations, user, start } = await prepare()
  let node = await start()
  const codes = () => examineWebhooks('node', [node.status()]).flatMap(({ code }) => code === 'api-call-public' || [])
  const warnsAfter = async (line: string) => {
    node.close(`${line}\n`)
    await node.reaches({ seq: node.archive.ledgers.length - 1 })
    return codes().length > 0
  }
  expect(await warnsAfter('a/x {}')).toBe(false)
  await integrations.edit('erp', { webhook: { api: true } }, 0)
  expect(await warnsAfter('a/x "no call"')).toBe(false)
  expect(await warnsAfter(`~${user} a/x {}`)).toBe(false)
  expect(await warnsAfter('a/x {"json":1}')).toBe(true)
  expect(receiver.got.map(({ body }) => body)).not.toContain('1')
  await node.webhooks.stop()
  node = await start()
  expect(await warnsAfter('a/y {}')).toBe(true)
  expect(await warnsAfter(`~${user} a/y {}`)).toBe(true)
  expect(await warnsAfter(`~${user} a/x {}`)).toBe(false)
  expect(await warnsAfter('a/y {}')).toBe(true)
  vi.setSystemTime(Date.now() + 7 * 86_400_000)
  expect(codes()).toEqual([])
})

/** The API answers each call with the status that its body names. */
async function prepareApi(settings: object = {}) {
  const [network, scene] = [fakeReplies(), await prepare()]
  await scene.integrations.edit('erp', { webhook: { api: true, reply: true, ...settings } }, 0)
  scene.receiver.respond = (response, { body }) => response.writeHead(Number(body)).end()
  return { ...scene, network }
}

const calls = (...statuses: number[]) => statuses.map((status) => `a/x {"json":${status}}\n`).join('')

/** Makes three calls, and restores a backup from before them. The node then starts at the time of ledger 3.5. */
async function restoreAfterCalls(settings: object) {
  const { receiver, disk, clock, network, start, restore } = await prepareApi(settings)
  const first = await start()
  first.address(calls(201))
  await first.reaches({ seq: 1 })
  await first.webhooks.stop()
  const backup = disk.meta
  const second = await start()
  second.address(calls(202, 203))
  second.address(calls(204))
  await second.reaches({ seq: 3 })
  await second.webhooks.stop()
  restore(backup)
  clock.now = () => 3500
  return { start, clock, network, made: () => receiver.got.map(({ body }) => Number(body)) }
}

it('without replies, repeats a call from before a restore only when the operator says so', async () => {
  const { start, clock, made } = await restoreAfterCalls({ reply: false })
  const held = (event: string) => ({ state: 'failing', event, lastError: { code: 'restored' } })
  const first = await start()
  await first.reaches(held('evt_2_2000_0'))
  await first.webhooks.stop()
  clock.now = Date.now
  const { webhooks, reaches, address } = await start()
  await reaches(held('evt_2_2000_0'))
  await webhooks.skip('erp')
  await reaches(held('evt_2_2000_1'))
  expect(made()).toEqual([201, 202, 203, 204])
  await webhooks.resume('erp')
  address(calls(205))
  await reaches({ seq: 4 })
  expect(made().slice(4)).toEqual([203, 204, 205])
})

it('makes the calls of events after the first start of a restored node, also after a restart', async () => {
  const { start, clock, made } = await restoreAfterCalls({ reply: false })
  const first = await start()
  first.address(calls(205))
  await first.webhooks.stop()
  clock.now = Date.now
  const { webhooks, reaches } = await start()
  for (const event of ['evt_2_2000_0', 'evt_2_2000_1', 'evt_3_3000_0']) {
    await reaches({ state: 'failing', event })
    await webhooks.skip('erp')
  }
  await reaches({ seq: 4 })
  expect(made().slice(4)).toEqual([205])
})

it('resumes a held call although the clock was ahead at the first start', async () => {
  const { start, clock, made } = await restoreAfterCalls({ reply: false })
  clock.now = () => Date.now() + 3_600_000
  const { webhooks, reaches } = await start()
  clock.now = Date.now
  await reaches({ state: 'failing' })
  await webhooks.resume('erp')
  await reaches({ seq: 3 })
  expect(made().slice(4)).toEqual([202, 203, 204])
})

it('with replies, holds a call whose reply the restore has undone', async () => {
  const { start, made, network } = await restoreAfterCalls({})
  network.replies.pop()
  await (await start()).reaches({ state: 'failing', event: 'evt_3_3000_0', lastError: { code: 'restored' } })
  expect(made()).toEqual([201, 202, 203, 204])
})

it('sends nothing for a held integration until it is confirmed', async () => {
  const { receiver, integrations, start } = await prepare()
  await integrations.holdAll()
  const { close, reaches } = await start()
  close('a/x 1\n')
  await reaches({ event: 'evt_1_1000_0' })
  await new Promise((resolve) => setTimeout(resolve, 300))
  expect(receiver.got).toEqual([])
  await integrations.confirm('erp')
  await reaches({ delivered: 1 })
})

it('with replies, goes on after a restore by itself', async () => {
  const { start, made } = await restoreAfterCalls({})
  await (await start()).reaches({ seq: 3, state: 'ok' })
  expect(made()).toEqual([201, 202, 203, 204])
})

it('tells the contract that an event which is not addressed has made no call', async () => {
  const { receiver, network, start } = await prepareApi()
  const { close, address, reaches } = await start()
  close(calls(201))
  address(calls(202))
  await reaches({ seq: 2 })
  expect(receiver.got.map(({ body }) => body)).toEqual(['202'])
  expect(network.replies).toMatchObject([{ status: 0, error: expect.stringContaining('emitTo') }, { status: 202 }])
})

it('makes the calls that release 0.12 has left waiting, also across a restart, and no later ones', async () => {
  const { receiver, network, disk, user, start } = await prepareApi()
  const [{ respond }, clock] = [receiver, { now: () => 1500, offsetMs: 0 }]
  receiver.respond = (response) => response.writeHead(503).end()
  disk.meta = Buffer.from(JSON.stringify({ [user]: { cursor: '0', movedMs: Date.now() } }))
  const first = await start({ clock })
  first.close(calls(201))
  first.close(calls(202))
  await first.reaches({ state: 'failing' })
  await first.webhooks.stop()
  receiver.respond = respond
  await (await start()).reaches({ seq: 2 })
  expect(network.replies.map(({ status }) => status)).toEqual([201, 0])
})

it('lets a delivery finish when it stops, and begins no other', async () => {
  const { receiver, start } = await prepare()
  const first = await start()
  await new Promise((resolve) => {
    receiver.respond = (response) => {
      resolve(first.webhooks.stop(performance.now() + 60_000))
      setTimeout(() => response.end(), 50)
    }
    first.close('a/x 1\na/x 2\n')
  })
  expect(receiver.values()).toEqual([1])
  receiver.respond = (response) => response.end()
  await (await start()).reaches({ seq: 1 })
  expect(receiver.values()).toEqual([1, 2])
})

it.each([
  ['paid', { body: 'paid' }, btoa('paid')],
  ['you are the-key-of-the-firm', { omitted: 'secret' }, '']
])('keeps the response "%s" through a resume and a stop while its reply cannot run', async (body, reply, base64) => {
  const { receiver, network, disk, user, start } = await prepareApi({ headers: { 'x-api-key': 'the-key-of-the-firm' } })
  const stored = () => JSON.parse(String(disk.meta))[user].owed?.base64
  receiver.respond = (response) => response.end(body)
  network.isHalted = true
  const first = await start()
  first.address(calls(200))
  await first.reaches({ state: 'failing' })
  await expect(first.webhooks.skip('erp', undefined, true)).rejects.toThrow('Only its reply fails')
  await first.webhooks.resume('erp')
  await first.webhooks.stop()
  expect(stored()).toBe(base64)
  network.isHalted = false
  await (await start()).reaches({ seq: 1 })
  expect([receiver.got.length, network.replies]).toMatchObject([1, [{ status: 200, ...reply }]])
  await until(() => expect(stored()).toBeUndefined())
})

it.each([
  ['1.08', true],
  ['the-key-of-the-firm', false]
])("keeps a plain webhook's response %s through a stop, unless it is a secret", async (body, kept) => {
  const { receiver, network, disk, start } = await prepareApi({ api: false, headers: { token: 'the-key-of-the-firm' } })
  receiver.respond = (response) => response.end(body)
  network.isHalted = true
  const first = await start()
  first.close('a/x 1\n')
  await first.reaches({ state: 'failing' })
  await first.webhooks.stop()
  expect(String(disk.meta).includes(btoa(body))).toBe(kept)
  network.isHalted = false
  receiver.respond = (response) => response.end('again')
  await (await start()).reaches({ seq: 1 })
  expect(network.replies).toMatchObject([{ body: kept ? body : 'again' }])
})

it('gives up a second call in a row only a day later', async () => {
  const { address, reaches } = await (await prepareApi({ maxAttempts: 1 })).start()
  address(calls(500, 500, 500))
  await reaches({ state: 'failing', rejected: 1 })
  vi.setSystemTime(Date.now() + 86_400_000)
  await reaches({ state: 'failing', rejected: 2 })
})

it('gives up each call that keeps getting 5xx, and tells the contract that its effect is unknown', async () => {
  const { receiver, network, start } = await prepareApi({ maxAttempts: 3 })
  const { address, reaches } = await start()
  address(calls(500, 200, 502, 404, 503))
  await reaches({ state: 'ok', seq: 1, lastError: { code: 'given_up' } })
  expect(receiver.got.map(({ body }) => body).join()).toBe('500,500,500,200,502,502,502,404,503,503,503')
  const unknown = (status: number) => ({ status, effect: 'unknown' })
  expect(network.replies).toMatchObject([unknown(500), { status: 200 }, unknown(502), { status: 404 }, unknown(503)])
})

it.each([
  ['one call', 500, {}, 500],
  ['no call', 503, { 'retry-after': '1' }, 200],
  ['no call', 429, {}, 200]
])('gives up %s in an outage with %i and %j, also across a restart', async (_, status, headers, firstStatus) => {
  const { receiver, network, start } = await prepareApi({ maxAttempts: 1 })
  receiver.respond = (response) => response.writeHead(status, headers).end()
  const first = await start()
  first.address(`${calls(200)}a/x "no call"\n${calls(200, 200)}`)
  await first.reaches({ state: 'failing' })
  await first.webhooks.stop()
  const { reaches, webhooks } = await start()
  await reaches({ state: 'failing' })
  receiver.respond = (response) => response.end()
  await webhooks.resume('erp')
  await reaches({ seq: 1 })
  expect(network.replies.map((each) => each.status)).toEqual([firstStatus, 0, 200, 200])
})

it.each([
  [{}, undefined, false],
  [{}, true, true],
  [{ maxAttempts: 9 }, undefined, true]
])('with %j, a skip with the option reply=%s sends a reply: %s', async (settings, reply, sends) => {
  const { network, start } = await prepareApi(settings)
  const { address, reaches, webhooks } = await start()
  address(calls(401, 200))
  await reaches({ state: 'failing' })
  expect(await webhooks.skip('erp', undefined, reply)).toHaveProperty(sends ? 'sendsReply' : 'expectsReply')
  await reaches({ seq: 1 })
  expect(network.replies).toMatchObject([...(sends ? [{ status: 504, effect: 'unknown' }] : []), { status: 200 }])
})

it('is not up to date while ledgers are unsearched, at its start or later, nor while the node is cut off', async () => {
  const { archive, user, disk, start } = await prepare()
  archive.ledgers.push('', '', 'a/x 1\n', '')
  disk.meta = Buffer.from(JSON.stringify({ [user]: { cursor: '1-1000' } }))
  let [release, isCurrent] = [() => {}, true]
  const [read, slowDisk] = [archive.read.bind(archive), new Promise<void>((resolve) => (release = resolve))]
  archive.read = (...args) => slowDisk.then(() => read(...args))
  const node = await start({ isCurrent: () => isCurrent, clock: { now: () => 100_000, offsetMs: 0 } })
  const isUpToDate = () => until(() => expect(describeWebhook(node.status())).toBe('is up to date'))
  expect(node.status()).toMatchObject({ incomplete: 'searching', lagMs: 99_000 })
  expect(examineWebhooks('node', [node.status()])[0]?.advice).toContain('let the node catch up')
  release()
  await isUpToDate()
  expect(node.status().delivered).toBe(1)

  // After a long idle time, the lag counts from the new ledger.
  const seqs = [node.store(), node.store()]
  for (const seq of seqs) node.webhooks.ledgerClosed({ header: { seq, timeMs: 99_900 } } as Ledger)
  expect(describeWebhook(node.status())).toMatch(/^may be behind: .* search/)
  for (const seq of seqs) node.settle(seq)
  await isUpToDate()
  isCurrent = false
  expect(describeWebhook(node.status())).toMatch(/^may be behind: .* cut off/)
})
