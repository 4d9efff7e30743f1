import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { type ClientOptions, HotPocketClient } from '../../../src/client/node.ts'
import { runCli } from '../../helpers/cli.ts'
import { startCounters } from '../../helpers/counter-cluster.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { findPython } from '../../helpers/python.ts'

const SLOW = { timeoutMs: 200_000 }
const fileOf = (path: string) => new URL(path, import.meta.url).pathname

const cluster = await startCounters({ nodes: 2, observers: 1, config: { roundtime: 1000 } })
const [first, second, observer] = [cluster.node(0), cluster.node(1), cluster.node(2)]
const network = (await first.waitFor('its status', () => true)).fullNetworkId as string
const shell = (...args: string[]) => runCli(['client', observer.userUrl, '--network', network, ...args])
const askInShell = (ticket: string) => shell('--timeout', '100', '--outcome', ticket)

async function connect(url: string, options: ClientOptions = { network }): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(url, options)
  client.on('error', () => {})
  onTestFinished(() => client.close())
  return client
}

async function runPython(...args: string[]): Promise<string[]> {
  const env = { PYTHONPATH: fileOf('../../../dist/sdk'), PYTHONDONTWRITEBYTECODE: '1' }
  const all = [fileOf('../../fixtures/clients/doubting_user.py'), first.userUrl, ...args]
  return (await promisify(execFile)(findPython(), all, { env })).stdout.trim().split('\n')
}

/** The ticket of a request that was signed, but that no node has got. */
async function signOnly(client: HotPocketClient, lifeMs: number): Promise<string> {
  const onTicket = (ticket: string) => Promise.reject(ticket)
  return await client.request<string>('add', { lifeMs, onTicket }).catch((ticket) => ticket)
}

it('requests that a halt leaves in doubt get their outcomes, and no read denies them', {
  ...NEEDS_PYTHON,
  timeout: 400_000
}, async () => {
  const client = await connect(first.userUrl)
  expect(await client.request('add', SLOW)).toBe(1)
  const file = join(cluster.dir, 'tickets')
  process.kill(second.pid, 'SIGSTOP')
  const [error, python, told, stored] = await Promise.all([
    client.request('add', { timeoutMs: 1000, lifeMs: 200_000 }).catch(async ({ code, ticket }) => {
      return { code, ticket, read: await client.read('get').catch((failure) => failure.code) }
    }) as Promise<{ ticket: string }>,
    runPython(),
    shell('--timeout', '1', '--request', 'add'),
    shell('--timeout', '1', '--request', 'add', '--ticket', file).then(() => shell('--timeout', '1', '--outcome', file))
  ]).finally(() => process.kill(second.pid, 'SIGCONT'))
  expect([error, python[1], told.code, stored.code]).toMatchObject([{ code: 'timeout', read: 'busy' }, 'busy', 3, 3])

  // Each ticket goes to another kind of client, which has another key.
  const heir = await connect(observer.userUrl)
  const answers = await Promise.all([
    runPython(error.ticket).then(([line]) => line),
    askInShell(python[0] as string).then(({ stdout }) => stdout),
    heir.outcome(/--outcome (\S+)/.exec(told.stderr)?.[1] ?? '', SLOW),
    askInShell(file).then(({ stdout }) => stdout)
  ])
  expect(answers.map(Number).sort()).toEqual([2, 3, 4, 5])
  expect(await client.read('get', SLOW)).toBeLessThanOrEqual(5)
  const before = await readFile(file, 'utf8')
  expect(await shell('--request', 'add', '--ticket', file)).toMatchObject({
    code: 3,
    stderr: expect.stringContaining('nothing was sent')
  })
  expect([await readFile(file, 'utf8'), await client.request('get', SLOW)]).toEqual([before, 5])
})

it('the shell says which requests have run before a failure, and what a read has waited for', async () => {
  const file = join(cluster.dir, 'two-tickets')
  const sent = await shell('--timeout', '100', '--request', 'get', '--request', 'crash', '--ticket', file)
  const asked = await askInShell(file)
  for (const { stderr } of [sent, asked]) expect(stderr).toContain('stopped at request 2 of 2')
  expect([sent.code, asked.code]).toEqual([3, 3])
  // An answer that cannot be printed is no sign that the request had no effect.
  const full = openSync('/dev/full', 'w')
  const args = [MAIN, 'client', observer.userUrl, '--timeout', '100', '--request', 'get']
  const [code] = await once(spawn(process.execPath, args, { stdio: ['ignore', full, 'ignore'] }), 'exit')
  closeSync(full)
  expect(code).toBe(3)
  const read = await shell('--timeout', '1', '--read', 'get', '--after', '999999')
  expect(read.stderr).toContain('may not have reached ledger 999999')
}, 400_000)

it('validators sign that a request has expired or failed, and outcomes stay known an hour later', async () => {
  const client = await connect(observer.userUrl)
  const tickets: string[] = []
  const onTicket = (ticket: string) => tickets.push(ticket)
  const total = await client.request('add', { ...SLOW, onTicket })
  const failure = await client.request('crash', { ...SLOW, onTicket }).catch(({ code }) => code)
  expect(failure).toBeOneOf(['no_effect', 'contract_error'])
  const headers = { 'Idempotency-Key': `${Math.floor(Date.now() / 1000)}-${'k'.repeat(16)}` }
  const post = (body: string) =>
    fetch(`${observer.userUrl.replace('ws', 'http')}/v1/request`, { method: 'POST', headers, body })
  expect(await (await post('get')).json()).toBe(total)
  // This request outlives the one above, so that the log cannot tell the fate of any of them later.
  await client.request('get', { ...SLOW, lifeMs: 240_000 })
  const [expired, unsent] = [await signOnly(client, 1), await signOnly(client, 120_000)]
  await cluster.waitForSeq((await cluster.newestSeq()) + 2)
  expect(await askInShell(expired)).toMatchObject({ code: 1, stderr: expect.stringContaining('had no effect') })

  await client.close()
  await cluster.stopAll()
  for (const node of cluster.nodes)
    node.nodeFlags = ['--import', 'data:text/javascript,const{now}=Date;Date.now=()=>now()+36e5']
  await cluster.startAll()
  await cluster.waitForSeq((await cluster.newestSeq()) + 3)
  const heir = await connect(observer.userUrl)
  const outcomes = [...tickets, unsent].map((ticket) => heir.outcome(ticket, SLOW).catch(({ code }) => code))
  expect(await Promise.all(outcomes)).toEqual([total, failure, 'no_effect'])
  expect(await heir.read('get', SLOW)).toBe(total)
  const repeat = async (body: string): Promise<unknown> => {
    const reply = await (await post(body)).json()
    return (reply as { error?: string }).error === 'busy' ? await sleep(500).then(() => repeat(body)) : reply
  }
  expect([await repeat('get'), await repeat('add')]).toMatchObject([total, { error: 'key_reused' }])
}, 400_000)
