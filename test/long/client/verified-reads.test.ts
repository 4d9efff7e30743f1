import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { HotPocketClient } from '../../../src/client/node.ts'
import { runCli } from '../../helpers/cli.ts'
import { startCounters } from '../../helpers/counter-cluster.ts'

const SLOW = { timeout: 200_000 }

const cluster = await startCounters(
  { nodes: 4, observers: 1, config: { binsettings: ['resident=true'] } },
  'orders.mjs'
)
const [own, other, observer] = [cluster.node(0), cluster.node(1), cluster.node(4)]
const network = (await own.waitFor('its status', () => true)).fullNetworkId as string

async function connect(urls: string[], trust: string[]): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(urls, { network, trust, maxDelayMs: 500 })
  onTestFinished(() => client.close())
  return client
}

/** Stands before a node, and raises every price that it sends. */
async function startCheat(url: string): Promise<string> {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 }).on('connection', (user) => {
    const node = new WebSocket(url).on('error', () => {})
    node.on('message', (data: Buffer, binary) => {
      user.send(Buffer.from(data.toString('latin1').replaceAll('EUR 100', 'EUR 900'), 'latin1'), { binary })
    })
    user.on('message', (data, binary) => node.send(data, { binary })).on('close', () => node.terminate())
  })
  onTestFinished(() => server.close())
  await once(server, 'listening')
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
}

function showOrders(client: HotPocketClient) {
  const page = { newest: 0, prices: new Set<string>(), stale: null as string | null }
  client.liveList<{ id: number; price: string }>('orders', {
    read: 'orders',
    onChange: ({ rows = [] }) => {
      page.newest = rows[0]?.id ?? 0
      for (const { price } of rows) page.prices.add(price)
    },
    onStale: (reason) => {
      page.stale = reason
    }
  })
  return page
}

it('every node proves reads, refusals and large answers, but no answer that differs', SLOW, async () => {
  for (const { userUrl } of cluster.nodes) {
    const client = await connect([userUrl], [])
    const id = await client.request('order')
    expect(await client.read('count')).toBe(id)
    expect(await client.read('large')).toHaveLength(500_000)
    await expect(client.read('what')).rejects.toMatchObject({ code: 'contract_error', message: 'unknown' })
  }
  const client = await connect([other.userUrl], [])
  await expect(client.read('noise')).rejects.toMatchObject({ code: 'no_agreement' })
  expect(new Set(await Promise.all(Array.from({ length: 400 }, () => client.read('count')))).size).toBe(1)
})

it("a download works at every kind of node, and takes no cheat's bytes", SLOW, async () => {
  const cheat = await startCheat(other.userUrl)
  for (const client of [await connect([own.userUrl], [own.userUrl]), await connect([cheat, observer.userUrl], [])]) {
    const file = await client.download('prices')
    expect([file.name, (await file.text()) === 'EUR 100\n'.repeat(300_000)]).toEqual(['prices.csv', true])
  }
  await expect((await connect([cheat], [])).download('prices')).rejects.toMatchObject({ code: 'unproven' })
})

it('the command line verifies a read', SLOW, async () => {
  await (await connect([own.userUrl], [])).request('order')
  const read = (url: string) =>
    runCli(['client', url, '--network', network, '--verify', '--json', '--timeout', '100', '--read', 'orders'])
  expect(await read(observer.userUrl)).toMatchObject({
    code: 0,
    stderr: '',
    stdout: expect.stringContaining('"proven":true')
  })
  expect(await read(await startCheat(observer.userUrl))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('has not proven')
  })
})

it('under constant writes, reads never go back, and each event comes once', SLOW, async () => {
  const [writer, reader] = [await connect([own.userUrl], [own.userUrl]), await connect([observer.userUrl], [])]
  let last = await writer.request<number>('order')
  let heard = last
  const events = await reader.subscribe<{ id: number }>('orders/*', { cursor: writer.seenSeq })
  const counts: number[] = []
  const write = async () => {
    while (counts.length < 30) last = await writer.request('order')
  }
  const read = async () => {
    while (counts.length < 30) counts.push(await reader.read('count'))
  }
  await Promise.all([write(), read()])
  expect(counts).toEqual(counts.toSorted((a, b) => a - b))
  for await (const { value } of events) {
    expect(value.id).toBe(++heard)
    if (heard === last) break
  }
})

it(
  "while its node is down, a page follows an honest node, shows no cheat's price, and then returns",
  SLOW,
  async () => {
    const served = await connect([other.userUrl], [own.userUrl])
    const cheated = await connect([await startCheat(other.userUrl)], [own.userUrl])
    const [servedPage, cheatedPage] = [showOrders(served), showOrders(cheated)]
    const first = await served.request('order')
    await expect.poll(() => [servedPage.newest, cheatedPage.newest], SLOW).toEqual([first, first])

    await own.kill()
    const second = await served.request('order')
    await expect.poll(() => servedPage.newest, SLOW).toBe(second)
    await expect(cheated.read('orders')).rejects.toMatchObject({ code: 'unproven' })
    await expect.poll(() => cheatedPage.stale, SLOW).not.toBeNull()

    await own.start()
    await expect.poll(() => [served.url, cheated.url], SLOW).toEqual([own.userUrl, own.userUrl])
    await expect.poll(() => cheatedPage, SLOW).toEqual({ newest: second, prices: new Set(['EUR 100']), stale: null })
    expect(cluster.nodes.flatMap((node) => node.faults())).toEqual([])
  }
)
