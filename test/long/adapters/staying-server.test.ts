/** With no options, a server keeps its memory and its confirmed writes on real nodes. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { prepareAdapted } from '../../helpers/adapted.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { fetchPatiently } from '../../helpers/fetch-patiently.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

const LONG = { ...skipFor(findTracingLack()), timeout: 600_000 }

/**
 * Its sessions live in memory. It saves /files/NAME at once, and other texts only on SIGTERM. No rehearsal shows that,
 * because each write touches a file and has no word to look for.
 */
const APP = `
const fs = require('fs')
const sessions = new Set()
let notes = fs.existsSync('notes') ? fs.readFileSync('notes', 'utf8') : ''
let count = 0
process.on('SIGTERM', () => { fs.writeFileSync('notes', notes); process.exit() })
require('http').createServer(({ url, method, headers, socket }, response) => {
  const [, route, text] = url.split('/')
  if (route === 'count') return response.end(String(++count))
  if (route === 'drop') return socket.destroy()
  if (route === 'hang') return
  if (route === 'where') return response.end(headers['hp-readonly'] ? 'read' : 'ledger')
  if (route === 'login') {
    const cookie = 'id=' + crypto.randomUUID()
    sessions.add(cookie)
    return response.writeHead(200, { 'set-cookie': cookie }).end()
  }
  if (route === 'differing') return response.end(/\\S+ .hp-contract.state /.exec(fs.readFileSync('/proc/self/mountinfo'))[0])
  if (route === 'export') return response.end(sessions.has(headers.cookie) ? 'p'.repeat(9e6) : 'x'.repeat(7e6))
  if (route === 'stream') return response.write('x'.repeat(7e6), () => response.end(sessions.has(headers.cookie) ? 'own' : ''))
  if (route === 'dated') return response.end(headers.cookie ? crypto.randomUUID() + 'x'.repeat(7e6) : 'log in')
  if (route === 'large') return response.end('x'.repeat(7e6))
  if (!sessions.has(headers.cookie)) return response.writeHead(401).end()
  if (method === 'POST') fs.writeFileSync('touched', '')
  if (method === 'POST' && route === 'files') fs.writeFileSync(text, '')
  else if (method === 'POST') notes += text
  response.end(notes)
}).listen(3000)`

const CONTRACT = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], adapteroptions: { timeout: 5 } }

async function open(nodes: number) {
  const { contract } = await prepareAdapted(CONTRACT, { 'bin/app.js': APP })
  const { binary, binargs, keys } = contract
  const config = { ...keys, binary, binargs, exectimeout: 300_000 }
  const cluster = await Cluster.create({ nodes, contract: 'counter', config })
  for (let index = 0; index < nodes; index++) await contract.install(cluster.node(index).dir)
  await cluster.startAll()
  let cookie = ''
  async function call(line: string, index = 0): Promise<string> {
    const [method, path = ''] = line.split(' ')
    const url = new URL(path, cluster.node(index).userUrl.replace('ws', 'http'))
    const response = await fetchPatiently(url, { method, headers: cookie ? { cookie } : {} } as RequestInit)
    cookie = response.headers.get('set-cookie') ?? cookie
    const text = await response.text()
    return `${response.status} ${text.length > 1000 ? text.length : text}`.trim()
  }
  return { cluster, call, notes: () => readFileSync(join(cluster.node(0).dir, 'state/notes'), 'utf8') }
}

it('loses nothing by failed requests, a crash of one node, a backup and a clean stop', LONG, async () => {
  const { cluster, call, notes } = await open(4)
  expect(await call('GET /where')).toBe('200 read')
  expect([await call('GET /login'), await call('POST /login')]).toEqual(['200', '200'])
  expect([await call('POST /files/one'), await call('POST /notes/a', 1)]).toEqual(['200', '200 a'])
  expect([await call('POST /drop'), await call('POST /hang'), await call('POST /large')]).toEqual([
    expect.stringMatching(/^502 .*may have had an effect/),
    expect.stringMatching(/^504 .*may have had an effect/),
    expect.stringMatching(/^502 .*may have had an effect/)
  ])
  expect([await call('GET /large'), await call('GET /', 2)]).toEqual(['200 7000000', '200 a'])

  await cluster.node(3).kill()
  expect(await call('POST /notes/b')).toBe('200 ab')
  await cluster.node(3).start()
  await cluster.node(0).waitFor('the report', (status) => JSON.stringify(status).includes('lost-memory'))
  await cluster.waitUntilReady()
  await cluster.waitUntilSettled()
  expect(notes()).toBe('ab')
  for (const index of [0, 1, 2, 3]) {
    const { stdout } = await runCli(['status', cluster.node(index).dir])
    expect(stdout).toMatch(/note +lost-memory/)
    expect(stdout).not.toMatch(/results-differ|execution-failed/)
  }
  // Nodes restart the server at most six times in a minute.
  await delay(60_000 - (Date.now() % 60_000))

  await call('GET /login')
  expect(await call('POST /notes/c')).toBe('200 abc')
  expect((await runCli(['backup', cluster.node(0).dir, join(await makeTempDir(), 'backup')])).code).toBe(0)
  expect(notes()).toBe('abc')

  await call('GET /login')
  expect(await call('POST /notes/d')).toBe('200 abcd')
  await cluster.stopAll()
  await cluster.startAll()
  await cluster.waitUntilSettled()
  expect(notes()).toBe('abcd')
  const replayed = await runCli(['replay', cluster.node(0).dir, '--from', '1', '--json'], 300_000)
  expect(JSON.parse(replayed.stdout)).toMatchObject({ ok: true, findings: [] })
})

it('keeps its logins through a page that differs between nodes, and serves more than `pubmaxcpm`', LONG, async () => {
  const { cluster, call } = await open(3)
  await call('GET /login')
  const pages = [await call('GET /differing'), await call('GET /differing', 1)]
  expect(pages).toEqual([expect.stringContaining(cluster.node(0).dir), expect.stringContaining(cluster.node(1).dir)])
  // A server for reads lacks the session, but can show that it honours a cookie.
  const downloads = [await call('GET /large'), await call('GET /dated'), await call('GET /export')]
  expect(downloads).toEqual(['200 7000000', '200 7000036', expect.stringMatching(/^502 .*lacks your session/)])
  expect(await call('GET /stream')).toMatch(/^502 .*lacks your session/)
  for (let count = 0; count < 8; count++) {
    const statuses = await Promise.all(Array.from({ length: 100 }, () => call('GET /')))
    expect(new Set(statuses)).toEqual(new Set(['200']))
  }
})

it('saves before a deploy, so that a failed trial loses nothing', LONG, async () => {
  const { cluster, call, notes } = await open(1)
  await call('GET /login')
  expect([await call('POST /files/one'), await call('POST /notes/a')]).toEqual(['200', '200 a'])
  const { project } = await prepareAdapted(CONTRACT, { 'bin/app.js': 'process.exit(1)' })
  const { stderr } = await runCli(['deploy', cluster.node(0).dir, project, '--wait', '200'], 300_000)
  expect(stderr).toContain('was undone')
  await call('GET /login')
  expect([await call('GET /'), notes()]).toEqual(['200 a', 'a'])
})

it('a lone node restarts its server only once, and the page after a write needs no start', LONG, async () => {
  const { cluster, call } = await open(1)
  expect([await call('POST /login'), await call('POST /files/one')]).toEqual(['200', '200'])
  await cluster.node(0).kill()
  await cluster.node(0).start()
  await cluster.waitUntilReady()
  await call('POST /login')
  for (const count of [1, 2, 3, 4]) {
    expect(await call('GET /count')).toBe(`200 ${count}`)
    await cluster.waitUntilSettled()
  }
  const anonymous = await fetchPatiently(new URL('/where', cluster.node(0).userUrl.replace('ws', 'http')))
  expect(await anonymous.text()).toBe('ledger')
})

it('a backup has a write that seemed saved, because it had touched another file', LONG, async () => {
  const { cluster, call, notes } = await open(1)
  expect([await call('POST /login'), await call('POST /touch/a')]).toEqual(['200', '200 a'])
  expect((await runCli(['backup', cluster.node(0).dir, join(await makeTempDir(), 'backup')])).code).toBe(0)
  expect(notes()).toBe('a')
})
