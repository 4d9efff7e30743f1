/**
 * `npm run bench events [-- --subscribers 10000 --way ws,sse --nodes 4 --rounds 20]`: subscribers on one node with default
 * limits, in real processes. The sender uses another node. All subscribers run in this process, whose time counts too.
 */
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { HotPocketClient, wsOpener } from '../../dist/client/node.js'
import { parseOptions } from '../options.ts'
import { quantile } from './measures.ts'
import { startNetwork } from './network.ts'
import { usageOf } from './processes.ts'

const USAGE = 'usage: npm run bench events -- [--subscribers 10000] [--way ws,sse] [--nodes 4] [--rounds 20]'
const { values } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    subscribers: { type: 'string', default: '10000' },
    way: { type: 'string', default: 'ws,sse' },
    nodes: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '20' }
  }
})
const [subscribers, nodes, rounds] = [values.subscribers, values.nodes, values.rounds].map(Number) as [
  number,
  number,
  number
]

/** One address may have 2,048 connections, so the subscribers come from several addresses of the loopback. */
const PER_ADDRESS = 1000
const CONNECTING_AT_ONCE = 100
const TOPIC = 'news'
const ROUND_TIMEOUT_MS = 60_000
const PAUSE_MS = 300

/** Subscribes, and returns the function that leaves. */
type Way = (url: string, localAddress: string, onEvent: () => void) => Promise<() => unknown>

const WAYS: Record<string, Way> = {
  ws: async (url, localAddress, onEvent) => {
    const client = await HotPocketClient.connect(url, { reconnect: false, openWebSocket: wsOpener({ localAddress }) })
    const events = await client.subscribe(TOPIC)
    void (async () => {
      for await (const _ of events) onEvent()
    })()
    return () => client.close()
  },
  sse: async (url, localAddress, onEvent) => {
    const request = get(`${url.replace('ws', 'http')}/v1/events?topics=${TOPIC}`, { localAddress, agent: false })
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    if (response.statusCode !== 200) throw new Error(`a subscriber got the status ${response.statusCode}`)
    let rest = ''
    response.setEncoding('utf8').on('data', (chunk: string) => {
      const blocks = (rest + chunk).split('\n\n')
      rest = blocks.pop() as string
      for (const block of blocks) if (block.includes('"type":"event"')) onEvent()
    })
    response.on('error', () => {})
    return () => request.destroy()
  }
}

const ways = values.way.split(',')
const isWhole = (count: number): boolean => Number.isInteger(count) && count > 0
if (![subscribers, nodes - 1, rounds].every(isWhole) || ways.some((way) => WAYS[way] === undefined)) {
  console.error(USAGE)
  process.exit(2)
}

const print = (name: string, words: string) => console.log(`  ${name.padEnd(44)} ${words}`)

function describe(times: number[]): string {
  times.sort((a, b) => a - b)
  return `p50 ${quantile(times, 0.5).toFixed(0)} ms  worst ${(times.at(-1) as number).toFixed(0)} ms`
}

/** Emits events, and returns the time from each request to its answer. */
async function repeat(sender: HotPocketClient, topic: string, after?: (startMs: number) => Promise<void>) {
  const times: number[] = []
  for (let round = 0; round < rounds; round++) {
    const answered = new Promise((resolve) => {
      const off = sender.on('output', () => resolve(off()))
    })
    const startMs = performance.now()
    sender.send(`${topic} {"round":${round},"text":"${'x'.repeat(100)}"}\n`)
    await answered
    times.push(performance.now() - startMs)
    await after?.(startMs)
    await delay(PAUSE_MS)
  }
  return times
}

async function measure(way: Way): Promise<void> {
  const network = await startNetwork(nodes, {}, fileURLToPath(new URL('emitter.sh', import.meta.url)))
  const leaving: (() => unknown)[] = []
  try {
    const [url, pid] = [network.urls.at(-1) as string, network.pids.at(-1) as number]
    const sender = await HotPocketClient.connect(network.urls[0] as string)
    leaving.push(() => sender.close())
    print('request to answer, without subscribers', describe(await repeat(sender, TOPIC)))
    // A node admits only 100 new connections a second while users wait for answers, and for a second afterwards.
    await delay(1500)
    let [arrived, lastMs] = [0, 0]
    const onEvent = (): void => {
      arrived++
      lastMs = performance.now()
    }
    const [beganMs, before] = [performance.now(), usageOf(pid)]
    for (let first = 0; first < subscribers; first += CONNECTING_AT_ONCE) {
      const batch = Array.from({ length: Math.min(CONNECTING_AT_ONCE, subscribers - first) }, (_, index) =>
        way(url, `127.0.0.${2 + Math.floor((first + index) / PER_ADDRESS)}`, onEvent)
      )
      leaving.push(...(await Promise.all(batch)))
    }
    print('all have subscribed after', `${((performance.now() - beganMs) / 1000).toFixed(1)} s`)
    print('request to answer, on another topic', describe(await repeat(sender, 'other')))
    const served: number[] = []
    const { cpuS } = usageOf(pid)
    const answers = await repeat(sender, TOPIC, async (startMs) => {
      while (arrived < subscribers * (served.length + 1)) {
        if (performance.now() > startMs + ROUND_TIMEOUT_MS) throw new Error(`only ${arrived} events have arrived`)
        await delay(5)
      }
      served.push(lastMs - startMs)
    })
    if (arrived !== subscribers * rounds) throw new Error(`${arrived} events have arrived, which is too many`)
    const after = usageOf(pid)
    print('request to answer, on their topic', describe(answers))
    print('request to the event at the last subscriber', describe(served))
    print("the node's CPU time for each event", `${((1000 * (after.cpuS - cpuS)) / rounds).toFixed(0)} ms`)
    print(
      "the node's memory, before and after",
      [before, after].map(({ rssBytes }) => `${(rssBytes / 1e6).toFixed(0)} MB`).join(', ')
    )
  } finally {
    await Promise.all(leaving.map((leave) => leave()))
    await network.stop()
  }
}

for (const way of ways) {
  console.log(`${subscribers} subscribers by ${way}, on one of ${nodes} validators`)
  await measure(WAYS[way] as Way)
}
