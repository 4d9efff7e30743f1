/** Users see a state at the validator, and then have only an observer that has missed it. */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { expect, it, onTestFinished } from 'vitest'
import { HotPocketClient, QuorumClient } from '../../src/client/node.ts'
import { runCli } from '../helpers/cli.ts'
import { startCounters } from '../helpers/counter-cluster.ts'
import { NEEDS_PYTHON } from '../helpers/needs.ts'
import { findPython } from '../helpers/python.ts'

const SLOW = { timeoutMs: 200_000 }
/** The observer is cut off. Even a reader who accepts stale data must not go back in time. */
const STALE = { ...SLOW, onCutOff() {} }
const fileOf = (path: string) => new URL(path, import.meta.url).pathname

const cluster = await startCounters({ nodes: 1, observers: 1 })
const [validator, observer] = [cluster.node(0), cluster.node(1)]
const urls = [validator.userUrl, observer.userUrl]
const httpOf = (url: string) => url.replace('ws', 'http')

async function connect(list = urls): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(list, { minDelayMs: 10, maxDelayMs: 200 })
  client.on('error', () => {})
  onTestFinished(() => client.close())
  return client
}

function startPython() {
  const env = { PYTHONPATH: fileOf('../../dist/sdk'), PYTHONDONTWRITEBYTECODE: '1' }
  const args = [fileOf('../fixtures/clients/moving_user.py'), ...urls.map(httpOf)]
  const child = spawn(findPython(), args, { env, stdio: ['pipe', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill())
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  return { hear: async () => (await lines.next()).value, goOn: () => child.stdin.write('\n') }
}

it('no kind of user reads a state older than what it has seen', { ...NEEDS_PYTHON, timeout: 400_000 }, async () => {
  const stranger = await connect([observer.userUrl])
  expect(await stranger.request('add', SLOW)).toBe(1)
  await cluster.waitUntilSettled()
  await observer.stop()

  const [writer, reader, sender, subscriber] = await Promise.all([connect(), connect(), connect(), connect()])
  const quorum = await QuorumClient.connect(urls, { agree: 1, minDelayMs: 10 })
  onTestFinished(() => quorum.close())
  const events = await subscriber.subscribe('total', SLOW)
  expect(await writer.request('add', SLOW)).toBe(2)
  expect(await reader.read('get', SLOW)).toBe(2)
  for await (const _event of events) break
  const output = new Promise((resolve) => sender.on('output', resolve))
  sender.send('add\n')
  await output
  expect(await quorum.request('add', SLOW)).toBe(4)
  const python = startPython()
  expect(await python.hear()).toBe('5')
  const headers = {
    'HP-After': (await fetch(`${httpOf(validator.userUrl)}/v1/read?message=get`)).headers.get('HP-Ledger')!
  }
  const { seq } = JSON.parse((await runCli(['client', validator.userUrl, '--json', '--read', 'get'])).stdout)

  await validator.kill()
  await observer.start()
  const movers = [writer, reader, sender, subscriber]
  await cluster.waitUntil('all have moved', () => [...movers, stranger].every(({ url }) => url === observer.userUrl))
  const readByHttp = () => fetch(`${httpOf(observer.userUrl)}/v1/read?message=get&stale`, { headers })
  const readInShell = () =>
    runCli(['client', observer.userUrl, '--timeout', '100', '--read', 'get', '--stale', '--after', `${seq}`])
  const readAll = () => [...movers, quorum].map((client) => client.read('get', STALE).catch(({ code }) => code))
  const states: unknown[] = []
  const subscribing = writer.subscribe('total', {
    ...SLOW,
    read: 'get',
    onState: (state) => void states.push(state),
    onBehind() {}
  })
  const refusals = Promise.all([Promise.all(readAll()), readByHttp(), readInShell()])
  python.goOn()
  // The reads that wait take no turn from one that the node can serve.
  expect(await stranger.read('get', STALE)).toBe(1)
  const [codes, response, shell] = await refusals
  expect(codes).toEqual(Array(5).fill('busy'))
  expect([response.status, await response.json()]).toMatchObject([503, { error: 'read_unavailable' }])
  expect(shell).toMatchObject({ code: 1, stderr: expect.stringContaining(`must include ledger ${seq}`) })
  expect(await python.hear()).toBe('timeout')

  await validator.start()
  await cluster.waitUntil('it has caught up', async () => (await readByHttp()).ok)
  expect(await Promise.all(readAll())).toEqual(Array(5).fill(5))
  python.goOn()
  expect(await python.hear()).toBe('5')
  const subscription = await subscribing
  await writer.request('add', SLOW)
  for await (const _event of subscription) break
  expect(states).toEqual([expect.toSatisfy((total: number) => total >= 2)])
})
