/** A page has started the server, so only a copy can show what it saves when it is stopped. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { isScratchPath } from '../../../src/config/index.ts'
import { prepareAdapted } from '../../helpers/adapted.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

const LONG = { ...skipFor(findTracingLack()), timeout: 600_000 }

/** Sessions and drafts live in memory. Notes are saved on SIGTERM, and /touch writes another file at once. */
const APP = `
const fs = require('fs')
const sessions = new Set()
let notes = fs.existsSync('notes') ? fs.readFileSync('notes', 'utf8') : ''
let [drafts, isDirty] = ['', false]
process.on('SIGTERM', () => { if (isDirty) fs.writeFileSync('notes', notes); process.exit() })
require('http').createServer(({ url, headers }, response) => {
  const [route, text = ''] = url.split('?')
  if (route === '/login') {
    const cookie = 'id=' + crypto.randomUUID()
    sessions.add(cookie)
    return response.writeHead(200, { 'set-cookie': cookie }).end()
  }
  if (route === '/crash') process.exit(1)
  if (!sessions.has(headers.cookie)) return response.writeHead(401).end()
  if (route === '/drafts') return response.end(drafts += text)
  if (route === '/touch') fs.writeFileSync('touched', '')
  isDirty ||= text !== ''
  response.end(notes += text)
}).listen(3000)`

async function open(nodes: number, { stateBytes = 0, setup = '' } = {}) {
  const json = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'] }
  const { contract } = await prepareAdapted(json, { 'bin/app.js': `${APP}\n${setup}` })
  const { binary, binargs, keys } = contract
  const config = { ...keys, binary, binargs, exectimeout: 300_000 }
  const cluster = await Cluster.create({ nodes, contract: 'counter', config })
  const dirs = Array.from({ length: nodes }, (_, index) => cluster.node(index).dir)
  for (const dir of dirs) await contract.install(dir)
  if (stateBytes > 0) for (const dir of dirs) writeFileSync(join(dir, 'state/large'), Buffer.alloc(stateBytes))
  await cluster.startAll()
  let cookie = ''
  async function call(line: string): Promise<string> {
    const [method, path = ''] = line.split(' ')
    const url = new URL(path, cluster.node(0).userUrl.replace('ws', 'http'))
    const response = await fetch(url, { method, headers: cookie ? { cookie } : {} } as RequestInit)
    cookie = response.headers.get('set-cookie') ?? cookie
    return `${response.status} ${await response.text()}`.trim()
  }
  const readAll = (path: string) => dirs.map((dir) => readFileSync(join(dir, path), 'utf8'))
  const awaitLog = (text: string) =>
    expect.poll(() => readAll('log/node.log').join('\n'), { timeout: 240_000 }).toContain(text)
  return { cluster, call, readAll, awaitLog }
}

it('keeps logins and drafts, and loses no note by the crash of a needed node', LONG, async () => {
  const { cluster, call, readAll, awaitLog } = await open(2)
  expect([await call('GET /login'), await call('POST /drafts?one')]).toEqual(['200', '200 one'])
  await awaitLog('had nothing left to save')
  expect(await call('POST /drafts?two')).toBe('200 onetwo')

  expect(await call('POST /notes?a')).toBe('200 a')
  await awaitLog('the adapted server was stopped in a ledger')
  await call('GET /login')
  expect(await call('POST /notes?b')).toBe('200 ab')
  await cluster.node(1).kill()
  await cluster.node(1).start()
  await cluster.waitUntilReady()
  await cluster.waitUntilSettled()
  expect(readAll('state/notes')).toEqual(['ab', 'ab'])
})

it('loses no write that had saved a part at once when a request crashes the server', LONG, async () => {
  const { call, readAll, awaitLog } = await open(1)
  expect([await call('GET /login'), await call('POST /touch?apples')]).toEqual(['200', '200 apples'])
  await awaitLog('the adapted server was stopped in a ledger')
  await call('GET /login')
  expect(await call('POST /touch?pears')).toBe('200 applespears')
  expect(await call('POST /crash')).toMatch(/^502/)
  expect(readAll('state/notes')).toEqual(['applespears'])
})

it('rehearses on a state that is too large for a checkpoint, in a folder that the node cleans up', LONG, async () => {
  const { cluster, call, readAll, awaitLog } = await open(1, { stateBytes: 33 * 1024 * 1024 })
  expect([await call('GET /login'), await call('POST /drafts?one')]).toEqual(['200', '200 one'])
  const listCopies = () =>
    readdirSync(join(cluster.node(0).dir, 'hist'), { withFileTypes: true }).filter(
      (entry) => entry.isDirectory() && isScratchPath(entry.name)
    )
  const copied = expect.poll(listCopies, { timeout: 240_000, interval: 10 }).toHaveLength(1)
  await Promise.all([awaitLog('a copy of the adapted server'), copied])
  expect(readAll('log/node.log').join()).toContain('had nothing left to save')
  expect([await call('POST /drafts?two'), listCopies()]).toEqual(['200 onetwo', []])
})

it('has a timer of a minute awaited from its first write on, and then keeps the logins', LONG, async () => {
  const setup = "setInterval(() => isDirty && fs.writeFileSync('notes', notes), 59_000)"
  const { call, readAll, awaitLog } = await open(1, { setup })
  expect([await call('GET /login'), await call('POST /notes?a')]).toEqual(['200', '200 a'])
  await awaitLog('a copy of the adapted server')
  expect(readAll('log/node.log').join()).toContain('had writes left to save')
  await awaitLog('the adapted server was stopped in a ledger')
  await call('GET /login')
  expect([await call('POST /notes?b'), readAll('state/notes')]).toEqual(['200 ab', ['ab']])
  expect(await call('POST /notes?c')).toBe('200 abc')
})

const ONLY_HOURLY = `process.removeAllListeners('SIGTERM')
setInterval(() => isDirty && fs.writeFileSync('notes', notes), 3600e3)`

it('loses no write that only an hourly timer saves, and refuses further ones', LONG, async () => {
  const { call, readAll, awaitLog } = await open(2, { setup: ONLY_HOURLY })
  expect([await call('GET /login'), await call('POST /notes?apples')]).toEqual(['200', '200 apples'])
  await awaitLog('the adapted server was stopped in a ledger')
  await expect.poll(() => readAll('state/notes'), { timeout: 240_000 }).toEqual(['apples', 'apples'])
  await call('GET /login')
  expect(await call('POST /notes?pears')).not.toMatch(/^200/)
  expect(readAll('state/notes')).toEqual(['apples', 'apples'])
})

it.each([
  ['all nodes stop', (cluster: Cluster) => cluster.stopAll()],
  [
    'a node makes a backup',
    async (cluster: Cluster) => {
      const words = ['backup', cluster.node(1).dir, join(await makeTempDir(), 'backup'), '--no-keys']
      expect(await runCli(words)).toMatchObject({ code: 0 })
    }
  ]
])('loses no write that only an hourly timer saves if %s right after it', LONG, async (_, act) => {
  const { cluster, call, readAll } = await open(2, { setup: ONLY_HOURLY })
  const answers = [await call('GET /login'), await call('POST /touch'), await call('POST /notes?apples')]
  expect(answers).toEqual(['200', '200', '200 apples'])
  await act(cluster)
  await expect.poll(() => readAll('state/notes')).toEqual(['apples', 'apples'])
})

it('runs no hourly job early, and keeps the logins, if a draft is not what that job saves', LONG, async () => {
  const { call, readAll, awaitLog } = await open(1, {
    setup: "fs.writeFileSync('paste', 'kept'); setTimeout(() => fs.writeFileSync('paste', ''), 3600e3)"
  })
  expect([await call('GET /login'), await call('POST /drafts?apples')]).toEqual(['200', '200 apples'])
  await awaitLog('had nothing left to save')
  expect([await call('POST /drafts?pears'), readAll('state/paste')]).toEqual(['200 applespears', ['kept']])
})
