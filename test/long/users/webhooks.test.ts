/** Webhooks of real nodes, managed with the commands. test/unit/users/webhooks has the rules. */
import { execFile, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { cp, rm, writeFile } from 'node:fs/promises'
import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import type { WebhookStatus } from '../../../src/base/model/webhook.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { runCli, runJson } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { confirmHolds } from '../../helpers/confirm-holds.ts'
import { needs } from '../../helpers/needs.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { NAME, NEEDS_OFFICE, openOffice, PROXY } from '../../helpers/office.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { startReceiver } from '../../helpers/webhook-receiver.ts'

const run = promisify(execFile)
const NEEDS_PIP = needs('pip', spawnSync('python3', ['-m', 'pip', '--version']).status === 0)

const CONTRACT = `import { Refusal, serve } from './hp-contract.mjs'
serve((request, ledger) => {
  const [, verb, rest] = /^(\\w+) ?(.*)$/s.exec(request.text)
  const replies = ledger.state.get('replies', [])
  if (verb === 'replies') return replies
  if (verb === 'emit') ledger.emit('orders/new', JSON.parse(rest))
  if (verb === 'call') ledger.emitTo(rest.slice(0, 64), 'orders/new', { path: rest.slice(65) })
  if (verb === 'tell') ledger.emitTo([rest], 'orders/private', 'for your eyes')
  if (verb === 'reply' && JSON.parse(rest).body === 'no') throw new Refusal('not this one')
  if (verb === 'reply') ledger.state.set('replies', [...replies, { user: request.user, ...JSON.parse(rest) }])
  return 'done'
})
`

async function create(nodes: number, config: Record<string, unknown> = {}, observers = 0) {
  const contract = join(await makeTempDir(), 'project')
  expect((await runCli(['init', contract, '--template', 'node'])).code).toBe(0)
  await writeFile(join(contract, 'bin/contract.mjs'), CONTRACT)
  const cluster = await Cluster.create({ nodes, observers, contract, config })
  const ask = async (body: string, index = 0): Promise<string> => {
    const response = await fetch(`${cluster.node(index).userUrl.replace('ws', 'http')}/v1/request`, {
      method: 'POST',
      body
    })
    expect(response.status).toBe(200)
    return await response.text()
  }
  return { cluster, node: cluster.node(0), ask, receiver: await startReceiver() }
}

const add = ({ dir }: NodeProcess, name: string, url: string, ...more: string[]) =>
  runJson<{ publicKey: string; secret: string; token: string }>([
    'integration',
    'add',
    dir,
    name,
    '--webhook',
    url,
    '--topic',
    'orders/*',
    ...more
  ])

async function reaches(node: NodeProcess, what: string, check: (webhook: WebhookStatus) => boolean) {
  const { webhooks = [] } = await node.waitFor(what, (status) => status.webhooks?.every(check) === true)
  return webhooks[0] as WebhookStatus
}

async function restore(node: NodeProcess): Promise<void> {
  await node.stop()
  await rm(node.dir, { recursive: true })
  await confirmHolds(await runJson(['restore', `${node.dir}.hpb`, node.dir]))
}

const VERIFY_IN_NODE = `const { Webhook } = require('standardwebhooks')
const verify = ({ secret, body, headers }) => { try { new Webhook(secret).verify(body, headers); return true } catch { return false } }
console.log(JSON.stringify(require('./cases.json').map(verify)))`
const VERIFY_IN_PYTHON = `import json
from standardwebhooks.webhooks import Webhook, WebhookVerificationError
def verify(case):
    try: Webhook(case["secret"]).verify(case["body"].encode(), case["headers"])
    except WebhookVerificationError: return False
    return True
print(json.dumps([verify(case) for case in json.load(open("cases.json", encoding="utf-8"))]))`

it('makes deliveries that the standardwebhooks packages of npm and PyPI verify', NEEDS_PIP, async () => {
  const cwd = await makeTempDir()
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env.HP_REGISTRY_CA_CERTS }
  await run('npm', ['install', '--prefix', cwd, '--no-audit', '--ignore-scripts', 'standardwebhooks@1.0.0'], { env })
  await run('python3', ['-m', 'pip', 'install', '--quiet', '--target', cwd, 'standardwebhooks==1.0.0'], { env })
  const { cluster, node, ask, receiver } = await create(1)
  const { publicKey, secret } = await add(node, 'erp', receiver.url)
  await cluster.startAll()
  for (const message of ['emit {"firm":"Müller & 株式会社 🧾\\n\\u2028"}', 'emit null', `tell ${publicKey}`])
    await ask(message)
  await reaches(node, 'three events', ({ delivered }) => delivered === 3)
  const renewed = await runJson<{ secret: string }>(['integration', 'renew', node.dir, 'erp', '--method', 'PUT'])
  await ask('emit 4')
  await reaches(node, 'the fourth event', ({ delivered }) => delivered === 4)
  expect(receiver.values()).toEqual([{ firm: 'Müller & 株式会社 🧾\n\u2028' }, null, 'for your eyes', 4])
  const signed = receiver.got.splice(0)
  const overlapping = await runJson<{ secret: string }>(['integration', 'edit', node.dir, 'erp', '--new-secret'])
  await ask('emit 5')
  await reaches(node, 'the fifth event', ({ delivered }) => delivered === 5)
  const cases = [
    ...[renewed, overlapping].map((each) => ({ ...receiver.got[0], secret: each.secret })),
    ...signed.map((each) => ({ ...each, secret: each.method === 'PUT' ? renewed.secret : secret })),
    { ...signed[3], secret },
    { ...signed[0], body: '{}', secret }
  ]
  await writeFile(join(cwd, 'cases.json'), JSON.stringify(cases))
  for (const [program, ...args] of [
    [process.execPath, '-e', VERIFY_IN_NODE],
    ['python3', '-c', VERIFY_IN_PYTHON]
  ] as const)
    expect(JSON.parse((await run(program, args, { cwd })).stdout)).toEqual([...Array(6).fill(true), false, false])
})

it('runs one reply for each event, through a kill, a restore, a new beginning and a second node with the key', async () => {
  const { cluster, node, ask, receiver } = await create(2)
  await cluster.startAll()
  const answer = (response: ServerResponse) => response.end(`answer ${receiver.got.length}`)
  receiver.respond = answer
  const key = 'x-api-key: the-key-of-the-firm'
  const { publicKey } = await add(node, 'rates', receiver.url, '--reply', '--method', 'GET', '--header', key)
  const replies = async () => JSON.parse(await ask('replies', 1)) as { id: string; value: number; seq: number }[]
  await ask('emit 1')
  await reaches(node, 'a reply', ({ delivered }) => delivered === 1)
  const [first] = receiver.got
  expect(first).toMatchObject({ method: 'GET', body: '', headers: { 'x-api-key': 'the-key-of-the-firm' } })
  expect(await replies()).toMatchObject([
    { user: publicKey, id: first?.id, topic: 'orders/new', value: 1, status: 200, body: 'answer 1' }
  ])
  await runJson(['backup', node.dir, `${node.dir}.hpb`])

  const second = cluster.node(1)
  await second.stop()
  await cp(join(node.dir, 'cfg/integrations.json'), join(second.dir, 'cfg/integrations.json'))
  await second.start()
  await cluster.waitUntilReady()
  receiver.respond = (response) => {
    receiver.respond = answer
    response.end('just before the kill', () => setTimeout(() => void node.kill(), 20))
  }
  await ask('emit 2', 1).catch(() => {})
  await node.exited
  await node.start()
  await cluster.waitUntilReady()
  for (const value of [3, 4, 5]) await ask(`emit ${value}`)
  await reaches(second, 'all replies', ({ delivered }) => delivered >= 5)
  const before = await replies()
  expect(before.map(({ value }) => value)).toEqual([1, 2, 3, 4, 5])

  await restore(node)
  await node.start()
  await reaches(node, 'the events since the backup', ({ delivered }) => delivered === 4)
  await runJson(['integration', 'resume', node.dir, 'rates', '--from', '1'])
  await reaches(node, 'all events again', ({ delivered }) => delivered === 9)
  expect(new Set(receiver.got.map(({ id }) => id))).toEqual(new Set(before.map(({ id }) => id)))
  expect(await replies()).toEqual(before)
})

it('repeats no API call after an ordinary stop, and gets past calls that keep failing', async () => {
  const { cluster, node, ask, receiver } = await create(1)
  const { publicKey } = await add(node, 'mail', receiver.url, '--api', '--reply')
  await cluster.startAll()
  const stopped = new Promise((resolve) => {
    receiver.respond = (response) => {
      resolve(node.stop())
      setTimeout(() => response.end('sent'), 1000)
    }
  })
  await ask(`call ${publicKey} ann`)
  await stopped
  receiver.respond = (response, { url }) => response.writeHead(url.includes('bad') ? 500 : 200).end()
  await cluster.startAll()
  await runJson(['integration', 'edit', node.dir, 'mail', '--max-attempts', '2'])
  for (const path of ['bad', 'bad-too', 'bob']) await ask(`call ${publicKey} ${path}`)
  await reaches(node, 'a call that is kept', ({ lastError }) => lastError?.reason.includes('may be down') === true)
  const edited = await runJson(['integration', 'edit', node.dir, 'mail', '--no-max-attempts'])
  expect(edited).not.toHaveProperty('webhook.maxAttempts')
  await reaches(node, 'another failure', ({ state }) => state === 'failing')
  await runJson(['integration', 'skip', node.dir, 'mail', '--reply'])
  await reaches(node, 'the last call', ({ event }) => event === null && receiver.got.at(-1)?.url === '/in/bob')
  expect(receiver.got.slice(0, 4).map(({ url }) => url)).toEqual(['/in/ann', '/in/bad', '/in/bad', '/in/bad-too'])
  expect(JSON.parse(await ask('replies'))).toMatchObject([
    { status: 200, body: 'sent' },
    { status: 500, effect: 'unknown' },
    { status: 504, effect: 'unknown' },
    { status: 200 }
  ])
  await ask('emit {"path":"anybody"}')
  await node.waitFor('the warning', ({ conditions = [] }) => conditions.some(({ code }) => code === 'api-call-public'))
  await reaches(node, 'its refusal', ({ lastError }) => lastError?.code === 'invalid_call')
  expect(receiver.got.at(-1)?.url).toBe('/in/bob')
})

it('shows a refused reply, runs it when the event is sent again, and keeps an echoed key out of the ledgers', async () => {
  const adminport = await findFreePort()
  const { cluster, node, ask, receiver } = await create(1, { adminport })
  await cluster.startAll()
  await add(node, 'rates', `${receiver.url}?apikey=the-key-of-the-firm`, '--reply')
  receiver.respond = (response, { data, url }) => response.end(data === 1 ? 'no' : url)
  for (const value of [1, 2]) await ask(`emit ${value}`)
  const { event } = await reaches(node, 'the echo', ({ state, refused }) => state === 'failing' && refused === 1)
  const metrics = await (await fetch(`http://127.0.0.1:${adminport}/metrics`)).text()
  const { stdout } = await runCli(['status', node.dir])
  expect(metrics).toContain('hp_p2p_webhook_info{integration="rates",error="secret"} 1')
  expect(stdout.replace(/\s+/g, ' ')).toContain(`fails at ${event}: the response repeats the parameter apikey`)
  expect(node.tail(100)).toContain('not this one')
  expect(`${metrics} ${stdout} ${node.tail(1000)}`).not.toContain('the-key-of-the-firm')
  expect(await runJson(['integration', 'skip', node.dir, 'rates'])).toEqual({ skipped: event, expectsReply: true })
  receiver.respond = (response) => response.end('yes')
  await runJson(['integration', 'resume', node.dir, 'rates', '--from', '1'])
  await reaches(node, 'both events', ({ delivered }) => delivered === 3)
  expect(JSON.parse(await ask('replies'))).toMatchObject([1, 2].map((value) => ({ value, body: 'yes' })))
})

it('keeps the ledgers of an undelivered event beyond the history, also across a kill, and then lets them go', {
  timeout: 600_000
}, async () => {
  const { cluster, node, ask, receiver } = await create(1, { history: 16, roundtime: 50 })
  await cluster.startAll()
  await add(node, 'erp', receiver.url)
  receiver.respond = (response) => response.writeHead(503).end()
  for (const value of [1, 2]) await ask(`emit ${value}`)
  const { seq } = await reaches(node, 'a failure', ({ state }) => state === 'failing')
  const isKept = () => adminRequest(node.dir, `/v1/ledgers/${seq + 1}`).then(Boolean, () => false)
  await cluster.waitForSeq(seq + 270, 400_000)
  await node.kill()
  await cluster.startAll()
  await cluster.waitForSeq(seq + 310, 400_000)
  await ask('emit 3')
  expect(await isKept()).toBe(true)
  receiver.got.length = 0
  receiver.respond = (response) => response.end()
  await runJson(['integration', 'resume', node.dir, 'erp'])
  await reaches(node, 'the backlog', ({ delivered }) => delivered >= 3)
  expect([...new Set(receiver.values())]).toEqual([1, 2, 3])
  await cluster.waitUntil('pruning', async () => !(await isKept()))
})

it('goes on after the whole network is restored from a backup that was made under load', async () => {
  const { cluster, node, ask, receiver } = await create(1)
  await cluster.startAll()
  await add(node, 'erp', receiver.url)
  let isLoaded = true
  const load = (async () => {
    while (isLoaded) await ask('emit 0')
  })()
  await runJson(['backup', node.dir, `${node.dir}.hpb`])
  isLoaded = false
  await load
  await restore(node)
  await runJson(['forget-votes', node.dir])
  await cluster.startAll()
  await ask('emit 1')
  await cluster.waitUntil('the new event', () => receiver.values().includes(1))
  expect((await node.status())?.webhooks).toMatchObject([{ state: 'ok' }])
})

it('two observers share a token and a webhook, through a kill, a freeze and a shutdown', {
  timeout: 600_000
}, async () => {
  const { cluster, ask, receiver } = await create(1, {}, 2)
  await cluster.startAll()
  const [a, b] = [cluster.node(1), cluster.node(2)]
  const send = async ({ userUrl }: NodeProcess, token: string, body: string, key = randomUUID()) => {
    const headers = { Authorization: `Bearer ${token}`, 'Idempotency-Key': key }
    const response = await fetch(`${userUrl.replace('ws', 'http')}/v1/request`, { method: 'POST', headers, body })
    return `${await response.text()} in ${response.headers.get('HP-Ledger')}`
  }
  const { token } = await add(a, 'erp', receiver.url)
  const key = randomUUID()
  const first = await send(a, token, 'emit 1', key)
  await reaches(a, 'the first event', ({ delivered }) => delivered === 1)
  await writeFile(`${b.dir}.json`, (await runCli(['integration', 'export', a.dir, 'erp', '--to', b.publicKey])).stdout)
  await reaches(a, 'its turn', ({ isStandby }) => !isStandby)
  await runJson(['integration', 'import', b.dir, `${b.dir}.json`])
  expect(await send(b, token, 'emit 1', key)).toBe(first)
  expect((await runCli(['requests', b.dir])).stdout).toContain('(integration erp)')

  const emit = async (value: number, ...nodes: NodeProcess[]) => {
    await ask(`emit ${value}`)
    await cluster.waitUntil(`event ${value}`, () => receiver.values().includes(value))
    const { seq } = JSON.parse(receiver.got.at(-1)?.body ?? '')
    for (const node of nodes) await reaches(node, `the cursor after event ${value}`, (webhook) => webhook.seq >= seq)
  }
  await emit(2, a, b)
  await a.kill()
  await emit(3, b)
  await a.start()
  await emit(4, a, b)
  process.kill(b.pid, 'SIGSTOP')
  await emit(5, a).finally(() => process.kill(b.pid, 'SIGCONT'))
  await emit(6, a, b)
  await a.stop()
  await emit(7, b)
  expect(receiver.values()).toEqual([1, 2, 3, 4, 5, 6, 7])
})

it("shows a receiver's error as plain text, and only to the operator", needs('Chromium', HAS_BROWSER), async () => {
  const { cluster, node, ask, receiver } = await create(1, { adminport: await findFreePort() })
  await cluster.startAll()
  await add(node, 'erp', receiver.url)
  const words = '<img src=x> the table is locked'
  receiver.respond = (response) => response.writeHead(500).end(`\x1b${words}\n${'trace '.repeat(99)}`)
  await ask('emit 1')
  await reaches(node, 'a failure', ({ state }) => state === 'failing')
  expect((await runCli(['integration', 'ls', node.dir])).stdout).toContain(`status 500: ${words}`)
  const { url } = await runJson<{ url: string }>(['console', node.dir])
  expect((await fetch(new URL('/api/v1/integrations', url))).status).toBe(401)
  const { page, errors } = await openPage()
  await page.goto(url)
  await page.getByRole('link', { name: 'Health' }).first().click()
  await page.getByRole('cell', { name: words }).first().waitFor()
  expect([errors, node.hasLogged(/table is locked/)]).toEqual([[], false])
})

const OUTSIDE_SERVICE = `const { readFileSync } = require('node:fs')
const tls = { key: readFileSync(process.argv[1] + '/key'), cert: readFileSync(process.argv[1] + '/cert') }
require('node:https').createServer(tls, (request, response) => response.end(request.headers['x-api-key'] ? '1.08' : '')).listen(443)`

it("asks an outside service by https, through an office's proxy", NEEDS_OFFICE, async () => {
  const { cluster, node } = await create(1, { sandbox: 'off' })
  const { dir } = cluster
  const files = ['-keyout', join(dir, 'key'), '-out', join(dir, 'cert')]
  const names = ['-subj', `/CN=${NAME}`, '-addext', `subjectAltName=DNS:${NAME}`]
  await run('openssl', ['req', '-x509', '-newkey', 'ed25519', '-nodes', ...files, ...names])
  const { office, outside, tunnels } = await openOffice(dir, [443])
  outside.start([process.execPath, '-e', OUTSIDE_SERVICE, dir])
  await add(node, 'rates', `https://${NAME}/latest`, '--reply', '--method', 'GET', '--header', 'x-api-key: 123456789')
  const enter = ['nsenter', `--target=${office.pid}`, '--user', '--net', '--mount', '--preserve-credentials']
  const ask = async (body: string) => {
    const url = `${node.userUrl.replace('ws', 'http')}/v1/request`
    const script = `fetch('${url}', { method: 'POST', body: '${body}' }).then((each) => each.text()).then(console.log)`
    return (await office.run([process.execPath, '-e', script])).output
  }
  node.launcher = [...enter, 'env', `HTTPS_PROXY=${PROXY}`]
  await cluster.startAll()
  await ask('emit 1')
  await reaches(node, 'a refused certificate', ({ lastError }) => /NODE_EXTRA_CA_CERTS/.test(lastError?.reason ?? ''))
  await node.stop()
  node.launcher.push(`NODE_EXTRA_CA_CERTS=${join(dir, 'cert')}`)
  await cluster.startAll()
  await reaches(node, 'the reply', ({ delivered }) => delivered === 1)
  expect(JSON.parse(await ask('replies'))).toMatchObject([{ body: '1.08' }])
  expect(tunnels()).toContain(`${NAME}:443`)
})

it('gives a new webhook exactly the events since its add, at a new, a stopped and a restored node', async () => {
  const { cluster, node, ask, receiver } = await create(1, {}, 1)
  const late = cluster.node(1)
  await node.start()
  await node.waitFor('its start', ({ sync }) => sync === 'synced')
  const wanted: string[] = []
  for (const scene of ['new', 'stopped', 'restored']) {
    if (scene === 'restored') await restore(late)
    await ask('emit "old"')
    await add(late, scene, receiver.url)
    await ask(`emit "${scene}, before the start"`)
    await late.start()
    await ask(`emit "${scene}, afterwards"`)
    wanted.push(`${scene}, before the start`, `${scene}, afterwards`)
    await reaches(late, 'the last event', () => receiver.values().includes(wanted.at(-1)))
    expect(receiver.values()).toEqual(wanted)
    await runJson(['integration', 'remove', late.dir, scene])
    if (scene === 'new') await runJson(['backup', late.dir, `${late.dir}.hpb`])
    await late.stop()
  }
})

it('gives a new webhook the events of a ledger that has waited for its node since before the add', async () => {
  const { cluster, ask, receiver } = await create(2)
  const late = cluster.node(1)
  await cluster.startAll()
  await ask('emit "old"')
  await late.stop()
  const waiting = ask('emit "waiting"')
  await add(late, 'erp', receiver.url)
  await late.start()
  await waiting
  await ask('emit "new"')
  await reaches(late, 'the last event', () => receiver.values().includes('new'))
  expect(receiver.values()).toEqual(['waiting', 'new'])
})
