import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { text } from 'node:stream/consumers'
import { describe, expect, it } from 'vitest'
import { findInPath } from '../../../src/base/util/executable.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { adminPost, adminRequest, type ConsoleLink } from '../../../src/operator/admin-api/index.ts'
import type { RequestRow, RequestsFound } from '../../../src/operator/admin-api/request-list.ts'
import { createSelfSigned } from '../../../src/users/hotpocket/self-signed.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'

const MARKUP = '<img src=x onerror=alert(1)>'

// Only the first node has an admin port. The last test halts the network.
const cluster = await Cluster.create({
  nodes: 2,
  contract: 'obedient.sh',
  config: { contractid: '<u>shop</u>', reads: 'on', readtimeout: 60_000, pubproxies: [HOST] }
})
const [watched, plain] = [cluster.node(0), cluster.node(1)]
const adminport = await findFreePort()
const base = `http://${HOST}:${adminport}/`
const configPath = join(watched.dir, 'cfg', 'hp.cfg')
writeFileSync(configPath, JSON.stringify({ ...JSON.parse(readFileSync(configPath, 'utf8')), adminport, adminip: HOST }))
await cluster.startAll()
await callCli(['peers', 'name', watched.dir, plain.publicKey, 'lisbon'])
// The contract emits nothing, so this URL is never called.
await callCli(['integration', 'add', watched.dir, 'erp', '--webhook', `${base}hook`, '--topic', '*'])
const user = await cluster.connect(0)

/** Unlike `fetch`, this can send any Host header. */
async function ask(path: string, headers: Record<string, string> = {}, body?: string) {
  const method = body === undefined ? 'GET' : 'POST'
  const call = request(new URL(path, base), {
    method,
    agent: false,
    headers: { 'content-type': 'application/json', ...headers }
  })
  const [response] = (await once(call.end(body), 'response')) as [IncomingMessage]
  return { status: response.statusCode, body: await text(response) }
}

const statusOf = async (...args: Parameters<typeof ask>) => (await ask(...args)).status
const linkTo = async (dir: string) => (await callJson<ConsoleLink>(['console', dir])).url
const bearer = (token = '') => ({ authorization: `Bearer ${token}` })

async function waitForMetric(series: string, isRight: (value: number) => boolean): Promise<void> {
  await cluster.waitUntil(series, async () => {
    const line = (await ask('metrics')).body.split('\n').find((each) => each.startsWith(`hp_p2p_${series} `))
    return isRight(Number(line?.split(' ').at(-1)))
  })
}

/** Starts Prometheus on the shipped files, and returns a function that asks its API. */
async function startPrometheus() {
  const dir = join(cluster.dir, 'prometheus')
  cpSync('cfg/monitoring', dir, { recursive: true })
  const path = join(dir, 'prometheus.yml')
  writeFileSync(
    path,
    readFileSync(path, 'utf8').replace('127.0.0.1:9860', `${HOST}:${adminport}`).replaceAll('15s', '2s')
  )
  const address = `${HOST}:${await findFreePort()}`
  const flags = [`--config.file=${path}`, `--storage.tsdb.path=${dir}/data`, `--web.listen-address=${address}`]
  const child = spawn('prometheus', flags, { stdio: 'ignore' })
  const exited = once(child, 'exit')
  onCleanup(async () => {
    child.kill('SIGKILL')
    await exited
  })
  await cluster.waitUntil(
    'Prometheus',
    async () => (await statusOf(`http://${address}/-/ready`).catch(() => 0)) === 200
  )
  return async <T>(route: string): Promise<T> => {
    const { status, body } = await ask(`http://${address}/api/v1/${route}`)
    expect(status, body).toBe(200)
    return JSON.parse(body).data
  }
}

/** Lets a server listen until the test ends, and returns its port. */
async function serve(server: Server): Promise<number> {
  const port = await findFreePort()
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket))
  await once(server.listen(port, HOST), 'listening')
  onCleanup(async () => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return port
}

/** Forwards bytes from another port, as `ssh -L` does. */
const createTunnel = () => createServer((socket) => pipeline(socket, connect(adminport, HOST), socket, () => {}))

/** Ends TLS and rewrites Host, which is all that the manual demands of a proxy. */
const createProxy = () =>
  createTlsServer(createSelfSigned(), (incoming, outgoing) => {
    const headers = { ...incoming.headers, host: `${HOST}:${adminport}` }
    const call = request(new URL(incoming.url ?? '', base), { method: incoming.method, headers }, (answer) =>
      pipeline(answer, outgoing.writeHead(answer.statusCode ?? 502, answer.headers), () => {})
    )
    incoming.pipe(call).on('error', () => outgoing.destroy())
  })

describe('the metrics', () => {
  it('count what happens', async () => {
    await user.ask('note hello\n')
    await waitForMetric('ledger_input_bytes_total', (value) => value === 11)
    await waitForMetric('state_bytes', (value) => value === 6)
    await waitForMetric('users', (value) => value === 1)
    await waitForMetric(
      `validator_ledgers_total{validator="${plain.publicKey}",proposal="included"}`,
      (value) => value > 0
    )
    await waitForMetric('peer_traffic_bytes_total{direction="in"}', (value) => value > 0)
    await user.client.readRaw('exit\n', { timeoutMs: 60_000 }).catch(() => {})
    await waitForMetric('reads_unanswered_total', (value) => value === 1)
    user.send('exit\n')
    await waitForMetric('executions_total{result="failed"}', (value) => value > 0)
    user.send('pid\n')
    await waitForMetric('ledger_results_total{result="void"}', (value) => value > 0)
  })

  it('pass promtool, and answer every query of the dashboard and the alerts', async ({ skip }) => {
    skip(findInPath('prometheus') === null, 'Prometheus is not installed')
    const lint = spawnSync('promtool', ['check', 'metrics'], { input: (await ask('metrics')).body, encoding: 'utf8' })
    expect([lint.status, lint.stderr]).toEqual([0, ''])
    const api = await startPrometheus()
    const dashboard: { panels: { targets?: { expr: string }[] }[]; templating: { list: { query: string }[] } } =
      JSON.parse(readFileSync('cfg/monitoring/grafana-dashboard.json', 'utf8'))
    const { networkId } = await adminRequest(watched.dir, '/v1/id')
    const queries = [
      ...dashboard.panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr)),
      ...dashboard.templating.list
        .slice(1)
        .map(({ query }) => query.replace(/^label_values\((.*), (\w+)\)$/, '$1 and on ($2) {$2!=""}')),
      // A healthy node gives an alert no result, so each series that the alerts select is looked up instead.
      ...(readFileSync('cfg/monitoring/alerts.yml', 'utf8').match(/\b(hp_p2p_\w+|up(?=\{))(\{.*?\})?/g) ?? [])
    ]
    expect(queries.length).toBeGreaterThan(50)
    // Only a condition that holds has a series. Failed requests from three addresses raise that of HpContractFails.
    const callers = await Promise.all([2, 3, 4].map((host) => cluster.connect(0, { from: `203.0.113.${host}` })))
    for (const caller of callers) caller.send('exit\n')
    for (const template of queries) {
      const query = template
        .replaceAll('$instance', '.+')
        .replaceAll('$__rate_interval', '5m')
        .replace('$network', `${networkId}`)
      await cluster.waitUntil(query, async () => {
        const { result } = await api<{ result: { value: [number, string] }[] }>(
          `query?${new URLSearchParams({ query })}`
        )
        return result.some(({ value }) => Number.isFinite(Number(value[1])))
      })
    }
    await cluster.waitUntil('all rules to be evaluated', async () => {
      const { groups } = await api<{ groups: { rules: { health: string }[] }[] }>('rules')
      return groups[0]?.rules.every(({ health }) => health === 'ok')
    })
    for (const caller of callers) await caller.ask('count\n').then(() => caller.close())
    // The node reuses a scrape for a moment, and Prometheus may just have made one.
    await waitForMetric('broken{duty="requests"}', (value) => value === 0)
    expect((await ask('metrics')).body).not.toContain('code="requests-fail",severity="warning"')
  })
})

describe('the port', () => {
  it('shows a reader nothing private, and lets a reader change nothing', async () => {
    const seen = (await ask('api/snapshot')).body + (await ask('metrics')).body
    expect(seen).toContain(plain.publicKey)
    for (const secret of [cluster.dir, HOST, user.keyPair.publicKey, 'hello', 'lisbon'])
      expect(seen).not.toContain(secret)
    for (const path of ['logs/stdout', 'v1/ledgers/1', 'doctor']) expect(await statusOf(`api/${path}`)).toBe(401)
    for (const path of [
      'sign-in',
      'v1/wishes',
      'v1/peers/ban',
      'v1/ledgers/requests',
      'changes/preview',
      'changes/withdraw',
      'deploys/review',
      'deploys/approve'
    ])
      expect(await statusOf(`api/${path}`, bearer('guess'), '{}')).toBe(401)
  })

  it('refuses other names and other sites', async () => {
    for (const path of ['', 'metrics', 'api/snapshot']) {
      for (const host of ['rebound.example', '127.0.0.1.example:80']) expect(await statusOf(path, { host })).toBe(403)
      for (const host of ['localhost:1', '[::1]:1']) expect(await statusOf(path, { host })).toBe(200)
    }
    expect(await statusOf('api/snapshot', { 'sec-fetch-site': 'same-site' })).toBe(403)
    expect(await statusOf('api/snapshot', { origin: 'https://other.example' })).toBe(403)
  })

  it('takes a link once, and gives a session no access to files or further links', async () => {
    const [, link] = (await linkTo(watched.dir)).split('=')
    expect(await statusOf('api/logs/node', bearer(link))).toBe(401)
    const session = bearer(JSON.parse((await ask('api/sign-in', bearer(link), '')).body).session)
    expect(await statusOf('api/sign-in', bearer(link), '')).toBe(401)
    const { body: log } = await ask('api/logs/node', session)
    expect(log).toContain('an operator signed in')
    expect(log).not.toContain(link)
    for (const path of ['backup', 'export', 'console'])
      expect(await statusOf(`api/v1/${path}`, session, '{}')).toBe(404)
    expect(await statusOf('api/logs/..%2fcfg%2fhp.cfg', session)).toBe(404)
    expect(await statusOf('api/v1/wishes', session, '{')).toBe(400)
    const forced = JSON.stringify({ wish: { kind: 'add-validator', key: user.keyPair.publicKey }, force: true })
    expect(await statusOf('api/v1/wishes', session, forced)).toBe(400)
    await ask('api/sign-out', session, '')
    expect(await statusOf('api/logs/node', session)).toBe(401)
  })

  it('of a node without adminport is for the operator alone', async () => {
    const { origin } = new URL(await linkTo(plain.dir))
    expect(new URL(await linkTo(plain.dir)).origin).toBe(origin)
    expect([await statusOf(`${origin}/api/snapshot`), await statusOf(`${origin}/metrics`)]).toEqual([401, 404])
    expect((await callCli(['console', watched.dir, '--json', '--port', '1'])).stderr).toContain('leave out --port')
  })
})

it('the console works through a tunnel and a TLS proxy', needs('Chromium', HAS_BROWSER), async () => {
  const { page, errors } = await openPage({ ignoreHTTPSErrors: true })
  for (const url of [
    `http://${HOST}:${await serve(createTunnel())}/`,
    `https://${HOST}:${await serve(createProxy())}/`
  ]) {
    await page.goto(url + new URL(await linkTo(watched.dir)).hash)
    await page.getByRole('button', { name: 'Sign out' }).click()
    await page.getByText('read-only').filter({ visible: true }).first().waitFor()
  }
  expect(errors).toEqual([])
})

it('a client prints an answer as JSON without control characters', async () => {
  const [url = ''] = (await adminRequest(watched.dir, '/v1/status')).userUrls
  const { stdout } = await callCli(['client', url, '--send', 'note \u009b2J', '--json'])
  expect(stdout).toContain('noted \\u009b2J')
})

async function writeShop(): Promise<string> {
  const project = join(cluster.dir, 'shop')
  await callCli(['init', project, '--template', 'node'])
  const source = `import { serve } from './hp-contract.mjs'
serve((request) => {
  console.log('looking up', request.text)
  return { tea: { cents: 250 } }[request.text.split(' ')[1]].cents
})
`
  writeFileSync(join(project, 'bin', 'contract.mjs'), source)
  const json = JSON.parse(readFileSync(join(project, 'contract.json'), 'utf8'))
  // A slow machine must not exceed the template's budget.
  writeFileSync(join(project, 'contract.json'), JSON.stringify({ ...json, budget: 25_000 }))
  return project
}

/** A node reads its ledgers backwards and in pages, and the command reads a file forwards. Only the node has logs. */
async function compareLists(): Promise<void> {
  const list = (source: string, ...flags: string[]) => callJson<RequestRow[]>(['requests', source, ...flags])
  const file = join(cluster.dir, 'ledgers.hpl')
  await callCli(['ledger', 'export', watched.dir, file])
  const rows = await list(watched.dir)
  expect(await list(file)).toEqual(rows.map((row) => ({ ...row, logged: [], linesNotListed: 0 })))
  const outcomes = rows.map(({ call, outcome, answer }) => [call.text, outcome, answer?.text])
  expect(outcomes).toContainEqual(['note hello', 'ok', 'noted hello'])
  expect(outcomes).toContainEqual(['exit', 'failed', undefined])
  expect(outcomes).toContainEqual(['price tea', 'ok', '250'])
  const paged: RequestRow[] = []
  for (let from: RequestsFound['next'] | undefined; from !== null;) {
    const found: RequestsFound = await adminPost(watched.dir, '/v1/ledgers/requests', { from, count: 1 })
    paged.unshift(...found.requests)
    from = found.next
  }
  expect(paged).toEqual(rows)
  const { stdout } = await callCli(['requests', watched.dir, '--failed', '--search', 'COCOA'])
  expect(stdout).toMatch(/call {4}price cocoa\n {2}error .*TypeError/s)
  writeFileSync(file, readFileSync(file).subarray(0, -1))
  expect(await callCli(['requests', file])).toMatchObject({ code: 1, stdout: '' })
}

it('operators watch and steer their network in a browser', needs('Chromium', HAS_BROWSER), async () => {
  const { page, errors } = await openPage()
  page.on('dialog', (dialog) => void (dialog.type() === 'confirm' ? dialog.accept() : errors.push(dialog.message())))
  const open = (name: string) => page.getByRole('link', { name }).click()
  const press = (name: string | RegExp) => page.getByRole('button', { name }).first().click()
  const see = (words: string) => page.getByText(words).filter({ visible: true }).first().waitFor()
  const other = page.getByRole('row', { name: plain.publicKey.slice(0, 8) })
  const named = page.getByRole('row', { name: 'lisbon' })

  await page.goto(base)
  await see('<u>shop</u>')
  await other.getByText('voting').waitFor()
  await open('Logs')
  await see('To read the logs, sign in')

  await page.goto(await linkTo(watched.dir))
  await see('Sign out')
  expect(page.url()).toBe(base)
  await named.getByText('voting').waitFor()
  await user.ask(`note ${MARKUP}\n`)
  await open('Ledgers')
  await press('Hide idle')
  await page
    .getByRole('row', { name: ` ${MARKUP.length + 6} B` })
    .getByRole('button')
    .click()
  await see(`note ${MARKUP}`)
  await see(`noted ${MARKUP}`)
  await press('Close')
  await open('Logs')
  appendFileSync(join(watched.dir, 'log', 'contract.stdout.log'), `${MARKUP}\u202e\n`)
  await see(`${MARKUP}\\u{202e}`)
  await open('Requests')
  await page
    .getByRole('row', { name: user.keyPair.publicKey.slice(0, 8) })
    .getByText(`noted ${MARKUP}`)
    .waitFor()
  await open('Health')
  await see('are sound')

  await open('Settings')
  await see('the program with which it was created')
  await press('Change roundtime')
  await page.getByLabel('New value').fill('900')
  await press('Review')
  await press('Approve')
  await see('it needs 1 more approval.')
  await page.goto(await linkTo(plain.dir))
  await press('Review')
  await press('Approve')
  await waitForMetric('roundtime_seconds', (value) => value === 0.9)

  // The other operator proposes a program, and this one approves it without a terminal.
  await page.goto(base)
  expect(await callCli(['deploy', plain.dir, await writeShop()])).toMatchObject({ code: 0 })
  await see('is proposed by lisbon')
  const reviewed = page.waitForRequest(/deploys\/review/)
  await press('Review deploy')
  expect((await reviewed).postDataJSON(), 'an earlier review is never shown').toMatchObject({ again: true })
  await page
    .getByRole('region', { name: 'What differs' })
    .getByText("console.log('looking up', request.text)")
    .waitFor()
  const isConfined = (await findSandboxLack()) === null
  await see(isConfined ? 'The dry run passed' : 'would run without a sandbox')
  await press('Make a backup')
  const backup = /in (\S+\.hpb)/.exec(await page.getByText('The backup of ledger').innerText())?.[1] ?? ''
  expect(backup).toContain(join(watched.dir, 'hist', 'backups'))
  expect(await callCli(['restore', backup, join(cluster.dir, 'restored')])).toMatchObject({ code: 0 })
  await press('Approve deploy')
  await see('it has come into force')

  // "Why did my request fail?" The open list follows the new ledgers.
  await open('Requests')
  await see(`noted ${MARKUP}`)
  const buyer = await HotPocketClient.connect(plain.userUrl, { sign: true })
  onCleanup(() => buyer.close())
  await Promise.all([buyer.request('price tea'), expect(buyer.request('price cocoa')).rejects.toThrow()])
  await see('the contract failed on this request')
  await see('price tea')
  await press('Only failed')
  await page.getByLabel('Search requests').fill(buyer.publicKey.slice(0, 8))
  await press('Search')
  await page.getByText('price tea').waitFor({ state: 'detached' })
  await press('price cocoa')
  const logged = page.getByRole('region', { name: 'Logged by the contract' })
  await logged.getByText(/^\d.*:\d\d TypeError: Cannot read properties of undefined \(reading 'cents'\)/).waitFor()
  await press('Close')
  await open('Logs')
  await page.getByText(/\d:\d\d +looking up price cocoa$/).waitFor()
  await compareLists()

  await open('Network')
  await press('lisbon')
  await press('Remove this validator')
  await see('Warning: Before that node stops for good')
  await press('Close')
  await plain.stop()
  await named.getByText('absent').waitFor()
  await see('ask the other operators whether their nodes run')
  await open('Health')
  await see(`lisbon (${plain.publicKey.slice(0, 16)}…) is not connected to this node`)
  await page.setViewportSize({ width: 360, height: 700 })
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360)
  await press('Sign out')
  await see('read-only')
  expect(errors).toEqual([])
  await expect(page.evaluate(() => document.body.insertAdjacentHTML('beforeend', '<b>'))).rejects.toThrow('TrustedHTML')
  await watched.stop()
  await see('the node does not answer')
})
