import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  FIRST_PART,
  findPart,
  type HttpResponse,
  parseRequest,
  parseResponse,
  SAVES_LATE
} from '../../../src/adapters/http/message.ts'
import { readMarks } from '../../../src/adapters/http/read-verdict.ts'
import { ReadServer } from '../../../src/adapters/http/reader.ts'
import { HAS_PROC } from '../../../src/adapters/machine.ts'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { flushWarnings } from '../../../src/adapters/program.ts'
import { CLOSE_WATCH } from '../../../src/base/model/close-watch.ts'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

const CAN_TAKE_BACK = needs('/proc', HAS_PROC)
const QUICK = { shutdown: false, keepreader: 'sqlite', disposable: ['cache/', '*.log'] }
beforeEach(() => {
  vi.stubEnv(CLOSE_WATCH, join(PACKAGE_DIR, 'dist/program/close-watch.cjs'))
  return () => void vi.unstubAllEnvs()
})

/** The server runs `start`, and then the script of each request. It answers with its count of requests and the value. */
async function open(start: string, files: Tree, writes: string[] = [], more: object = QUICK) {
  const script = `const fs = require('fs'); const text = (path) => fs.readFileSync(path, 'utf8'); let count = 0; ${start}
require('http').createServer(({ headers }, response) => response.end(++count + ' ' + eval(decodeURIComponent(headers.code)))).listen(1)`
  const dir = await makeTempDir()
  const state = writeTree(join(dir, 'state'), files)
  mkdirSync(join(dir, 'own'))
  const options = { ...DEFAULT_OPTIONS, timeout: 600, writes, ...more }
  const reader = new ReadServer(['node', '-e', script], options, state, join(dir, 'own'), join(dir, 'copy'))
  // Large responses are spooled in the working directory.
  process.chdir(dir)
  onTestFinished(() => reader.stop().then(() => process.chdir(PACKAGE_DIR)))
  let version = 0
  const ask = async (code: string, cookie = '', line = `GET /${code.replace(/\W/g, '')}`): Promise<HttpResponse> => {
    const request = parseRequest(Buffer.from(`${line}\nhost: a\ncode: ${encodeURIComponent(code)}\ncookie: ${cookie}`))
    const response = parseResponse(await reader.serve(request, `${version}`, FIRST_PART))
    return response.status === 503 ? await ask(code, cookie, line) : response
  }
  const read = async (code: string) => String((await ask(code)).body)
  const judge = async (code: string, cookie = '') => readMarks(await ask(code, cookie)).cause
  const commit = (tree: Tree): void => {
    writeTree(state, tree)
    version++
  }
  return { ask, read, judge, commit, state }
}

beforeEach(() => void vi.spyOn(console, 'error').mockImplementation(() => {}))
afterEach(() => {
  flushWarnings()
  vi.restoreAllMocks()
})

describe('with no options', CAN_TAKE_BACK, () => {
  it("a read's write to a log or a cache asks for a ledger, and shows in no later answer", async () => {
    const { judge, read } = await open('', { 'audit.log': 'agreed', 'cache/a': 'agreed', '.cache/a': 'agreed' }, [], {})
    for (const path of ['audit.log', 'cache/a', '.cache/a']) {
      expect(await judge(`fs.appendFileSync('${path}', ' more')`)).toBe('state')
      expect(await read(`text('${path}')`)).toBe('1 agreed')
    }
    expect(await judge(`fs.mkdirSync('__pycache__'); fs.writeFileSync('__pycache__/a.pyc', '')`)).toBeNull()
    expect(await read('1')).toBe('3 1')
  })

  it('a read that sets a timer asks for a ledger, however long that is', async () => {
    const { ask } = await open('', { other: '' }, [], {})
    const response = await ask(`void setTimeout(() => fs.writeFileSync('used', 'link'), 4000)`)
    expect([readMarks(response).cause, response.headers]).toEqual(['state', expect.arrayContaining([SAVES_LATE])])
  })
})

describe("a read's write", CAN_TAKE_BACK, () => {
  it('to a disposable log or cache needs no restart', async () => {
    const start = `const log = fs.openSync('app.log', 'a'); fs.writeSync(log, 'start,')`
    const { read, state } = await open(start, { 'app.log': 'old,' })
    const write = `fs.writeSync(log, 'line,'); fs.appendFileSync('error.log', 'line,')
      fs.mkdirSync('cache', { recursive: true }); fs.writeFileSync('cache/page', '')`
    for (let count = 0; count < 3; count++) await read(write)
    expect(await read(`text('app.log') + fs.readdirSync('cache')`)).toBe('4 old,start,line,line,line,page')
    expect(readFileSync(join(state, 'app.log'), 'utf8')).toBe('old,')
  })

  it.each([
    ['a file that the start has loaded', `text('sessions.json')`, `fs.writeFileSync('sessions.json', 'new')`],
    ['data that the request has loaded', '', `fs.writeFileSync('catalog', text('catalog') + 'new')`],
    ['a log that is open as a store', `const fd = fs.openSync('3.log', 'w')`, `fs.writeSync(fd, 'new')`],
    ['a file that the start has made', `fs.writeFileSync('cache', '')`, `fs.writeFileSync('cache', 'new')`]
  ])('to %s restarts the server', async (_, start, write) => {
    const { read } = await open(start, { 'sessions.json': 'agreed', catalog: 'agreed' })
    await read(write)
    expect(await read(`text('sessions.json') + text('catalog')`)).toBe('1 agreedagreed')
  })

  const load = (path: string) => `globalThis.kept ??= fs.existsSync('${path}') ? text('${path}') : 'agreed'`
  it.each([
    ['rewritten', 'sessions.json', `fs.writeFileSync('sessions.json', kept += ' new')`],
    ['replaced', 'sessions.json', `fs.writeFileSync('t', kept += ' new'); fs.renameSync('t', 'sessions.json')`],
    ['extended', 'events', `kept += ' new'; fs.appendFileSync('events', ' new')`],
    ['removed', 'sessions.json', `kept = ''; fs.rmSync('sessions.json', { force: true })`],
    ['made', 'tmp/db.json', `fs.writeFileSync('tmp/db.json', kept = 'new')`],
    ['made once', 'tmp/db.json', `kept === 'new' || fs.writeFileSync('tmp/db.json', kept = 'new')`]
  ])('shows in no later answer of a server that has loaded the file late, and has %s it', async (_, path, write) => {
    const { read } = await open('', { 'sessions.json': 'agreed', events: 'agreed', 'tmp/other': '' })
    await read(`${load(path)}; ${write}`)
    expect(await read(load(path))).toBe('1 agreed')
  })

  it('needs a ledger if its log is binary or belongs to HSQLDB', async () => {
    const logs = { 'app.log': 'a\n', 'queue.log': '\0\x01', 'shop.log': 'COMMIT\n' }
    const { judge } = await open('', { ...logs, 'shop.script': '' })
    const causes = []
    for (const name of Object.keys(logs)) causes.push(await judge(`fs.appendFileSync('${name}', 'more')`))
    expect(causes).toEqual([null, 'state', 'state'])
  })

  it('to a cache lasts until the state changes, also if only a database does', async () => {
    const database = (text: string) => `SQLite format 3\0\x10\0\x01\x01${text}`
    const { read, commit } = await open('', { 'cache/old': 'agreed', db: database('a'), 'app.log': '' })
    await read(`fs.appendFileSync('app.log', 'line')`)
    commit({ db: database('bb') })
    expect(await read(`fs.writeFileSync('cache/new', 'page'); text('db').slice(20)`)).toBe('2 bb')
    expect(await read(`fs.readdirSync('cache').sort()`)).toBe('3 new,old')
    commit({ db: database('ccc') })
    expect(await read(`fs.readdirSync('cache')`)).toBe('1 old')
  })

  it('is not cut off a file that has grown by being rewritten', async () => {
    const { read } = await open(`fs.writeFileSync('log.json', '[]')`, { other: '' })
    await read(`fs.writeFileSync('log.json', JSON.stringify([...JSON.parse(text('log.json')), 'new']))`)
    expect(await read(`text('log.json')`)).toBe('1 []')
  })

  it('to a log that the server opens for each line needs no restart', async () => {
    const { read } = await open(`fs.appendFileSync('app.log', 'start,')`, { other: '' })
    for (let count = 0; count < 2; count++) await read(`fs.appendFileSync('app.log', 'line,')`)
    expect(await read(`text('app.log')`)).toBe('3 start,line,line,')
  })
})

describe('with `keepreader`', CAN_TAKE_BACK, () => {
  it('a server restarts for a changed file, which it may have cached', async () => {
    const { read, commit } = await open(`const list = text('list')`, { list: 'old' }, [], { keepreader: true })
    expect(await read('list')).toBe('1 old')
    commit({ list: 'new' })
    expect(await read('list')).toBe('1 new')
  })
})

describe('a read asks for a ledger', CAN_TAKE_BACK, () => {
  const STATE = 'state'

  it('for its own write, also just after the response, or before a failure, unless it is excepted', async () => {
    const { judge } = await open('', { other: '' }, ['!/*excepted*'])
    expect(await judge(`fs.appendFileSync('app.log', 'line')`)).toBeNull()
    expect(await judge(`setImmediate(() => fs.writeFile('token', 'a', () => {}))`)).toEqual(STATE)
    expect(await judge('1')).toBeNull()
    expect(await judge(`response.statusCode = 500; fs.writeFileSync('token', 'a')`)).toEqual(STATE)
    expect(await judge(`fs.writeFileSync('excepted', 'a')`)).toBeNull()
    expect(await judge('1')).toBeNull()
  })

  it('for other content of the same size and time, but not for a chmod', async () => {
    const date = `fs.utimesSync('synced', 86400, 86400)`
    const { judge, read } = await open('', { synced: 'old' })
    expect(await judge(date)).toBeNull()
    expect(await judge(`fs.chmodSync('synced', fs.statSync('synced').mode)`)).toBeNull()
    expect(await read('1')).toBe('3 1')
    expect(await judge(`fs.writeFileSync('synced', 'new'); ${date}`)).toEqual(STATE)
    expect(await read(`text('synced')`)).toMatch(/ old$/)
  })

  describe.each([
    ['rewritten', `fs.writeFileSync('conf', 'new')`],
    ['appended to', `fs.appendFileSync('conf', 'new')`],
    ['made', `fs.writeFileSync('made', 'new')`]
  ])('with a file that the start has %s', (kind, write) => {
    const file = JSON.stringify(kind === 'made' ? 'made' : 'conf')
    const date = `fs.utimesSync(${file}, 86400, 86400)`
    const chmod = `fs.chmodSync(${file}, fs.statSync(${file}).mode)`
    const change = `fs.writeFileSync(${file}, text(${file}).toUpperCase()); ${date}`

    it('not for a chmod, which fails no download and restarts the server only once', async () => {
      const { ask, judge, read } = await open(`${write}; ${date}`, { conf: 'old' })
      expect((await ask(`${chmod}; 'x'.repeat(7e6)`)).status).toBe(200)
      expect(await judge(chmod)).toBeNull()
      expect(await judge(`fs.linkSync(${file}, 'link'); fs.rmSync('link')`)).toBeNull()
      expect(await read('1')).toBe('4 1')
      expect(await judge(change)).toEqual(STATE)
      expect(await judge(chmod), 'after the restart for that write').toBeNull()
    })

    it('for other content of the same size and time', async () => {
      const { judge } = await open(`${write}; ${date}`, { conf: 'old' })
      expect([await judge(change), await judge(change)]).toEqual([STATE, STATE])
    })
  })

  it('while its server is still at work, however often that happens, and not once that is quiet', async () => {
    const { judge, state } = await open('', { other: '' })
    const gate = join(state, '../gate')
    for (let round = 0; round < 2; round++) {
      rmSync(gate, { force: true })
      expect(await judge(`void response.on('close', () => { while (!fs.existsSync('${gate}')); })`)).toEqual(STATE)
      writeTree(join(state, '..'), { gate: '' })
      expect(await judge('1')).toBeNull()
    }
  })

  it('for a save by a short timer, which that ledger must await too', async () => {
    const { ask, judge } = await open('setInterval(() => {}, 3_600_000)', { other: '' })
    expect(await judge('1')).toBeNull()
    const response = await ask(`void setTimeout(() => fs.writeFileSync('used', 'link'), 1000)`)
    expect([readMarks(response).written, response.headers]).toEqual([
      ['state/used'],
      expect.arrayContaining([SAVES_LATE])
    ])
    expect(await judge('void setTimeout(() => {}, 60_000)')).toBeNull()
  })

  it('but leaves a busy server its downloads, and its answers to callers who can have no ledger', async () => {
    const { ask } = await open(`new (require('worker_threads').Worker)('for (;;);', { eval: true })`, { other: '' })
    expect(readMarks(await ask('1'))).toMatchObject({ cause: STATE, hasAnswer: true })
    expect(readMarks(await ask('1', '', 'HEAD /'))).toMatchObject({ cause: STATE, hasAnswer: false })
    const download = await ask(`'x'.repeat(7e6)`)
    expect([download.status, findPart(download.headers)]).toEqual([
      200,
      expect.objectContaining({ next: expect.any(String) })
    ])
    expect((await ask(`fs.writeFileSync('count', '1') ?? 'x'.repeat(7e6)`)).status).toBe(502)
  })

  it('without its own answer after a write', async () => {
    const { ask } = await open('', { seen: '' })
    const marks = readMarks(await ask(`fs.writeFileSync('seen', 'now') ?? 'page'`))
    expect(marks).toMatchObject({ cause: STATE, hasAnswer: false, isUntried: false })
  })

  it('for removing what the start has made, although the copy then equals the state', async () => {
    const { judge } = await open(`fs.writeFileSync('invitations', 'one')`, { invitations: '' })
    expect(await judge(`fs.writeFileSync('invitations', '')`)).toEqual(STATE)
  })

  it('for a cookie that its caller has not sent', async () => {
    const { judge } = await open('const known = new Set()', { other: '' })
    const set = (name: string) =>
      `id = '${name}=' + crypto.randomUUID(); known.add(id); response.setHeader('set-cookie', id)`
    const session = `if (!known.has(headers.cookie)) { ${set('id')} }`
    expect(await judge(session)).toEqual('cookie')
    expect(await judge(set('whole'), 'whole=older')).toBeNull()
    expect(await judge(`response.setHeader('set-cookie', ['lang=en', 'id=deleted-now; Max-Age=0'])`)).toBeNull()
  })

  it("and the server restarts for that ledger's log line, as for any file that it may have cached", async () => {
    const start = `const log = fs.openSync('app.log', 'a')`
    const { read, judge, commit } = await open(start, { 'app.log': 'old,', 'sessions/list': '' })
    expect(await judge(`fs.writeSync(log, 'read,')`)).toBeNull()
    commit({ 'app.log': 'old,ledger,' })
    expect(await read(`text('app.log')`)).toBe('1 old,ledger,')
    commit({ [`sessions/${crypto.randomUUID()}`]: 'made by a form' })
    expect(await read('1')).toBe('1 1')
  })
})
