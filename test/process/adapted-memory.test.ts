/** With no options, a server's memory lasts, unless it must be stopped for a save. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pino } from 'pino'
import { describe, expect, it } from 'vitest'
import { loadConfig } from '../../src/config/index.ts'
import { createRunner } from '../../src/engine/run/runner.ts'
import { brief, openAdapted } from '../helpers/adapted.ts'
import { NEEDS_PYTHON, skipFor } from '../helpers/needs.ts'
import { findTracingLack } from '../helpers/tracing-lack.ts'

const DEFERRED = 'hp-deferred: 1'
const page = (path: string, ...headers: string[]) => [`GET ${path}`, 'hp-may-defer: maybe', ...headers, ''].join('\n')

/** @param answer an expression of `url`, `method`, `headers` and `response` */
async function open(setup: string, answer: string, keys = {}) {
  const app = `
const fs = require('fs')
let count = 0
${setup}
require('http').createServer(({ url, method, headers }, response) => response.end(String(${answer}))).listen(3000)`
  const opened = await openAdapted(
    { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], ...keys },
    { 'bin/app.js': app }
  )
  /** Sends each message in a ledger of its own. */
  async function ask(...messages: string[]): Promise<string[]> {
    const answers: string[] = []
    for (const message of messages) answers.push(...(await opened.send([message])).answers.map(brief))
    return answers
  }
  return { ...opened, ask }
}

describe('a server with no options', skipFor(findTracingLack()), () => {
  it('keeps the parts of an upload, answers the pages itself, and reports a restart', async () => {
    const finish = "url === '/finish' ? fs.writeFileSync('file', parts.join()) : parts.push(url)"
    const { ask, read, send, fileOf, node } = await open('const parts = []', finish)
    await ask('POST /first', 'POST /second', 'POST /finish')
    expect(fileOf('file')).toBe('/first,/second')
    expect(await read(page('/'))).toContain(DEFERRED)
    expect(node.runner.lostMemory).toBeNull()
    await send([], { minutes: 24 * 60 })
    expect(node.runner.lostMemory).toContain('midnight')
  })

  it('reports each restart after a request, also with its node, although all looked saved', async () => {
    const { ask, send, node, dir } = await open('', "(fs.appendFileSync('requests.txt', url), ++count)")
    const findAfterKill = async () => createRunner(await loadConfig(dir), pino({ level: 'silent' })).lostMemory
    await send([], { renews: 'common' })
    expect([node.runner.lostMemory, await findAfterKill()]).toEqual([null, null])
    for (const seq of [3, 5]) {
      await ask('POST /login')
      expect(await findAfterKill()).toContain('restarted with this node')
      await send([], { renews: 'common' })
      const note = expect.stringContaining(`in ledger ${seq}, because a node has stopped`)
      expect([node.runner.lostMemory, await findAfterKill()]).toEqual([note, note])
    }
  })

  it('keeps a login although it writes a file as it ends, and answers the pages of that user', async () => {
    const junk = "process.on('SIGTERM', () => { fs.writeFileSync('stats', 'x'); process.exit() })"
    const { ask, read, dir } = await open(junk, '++count')
    expect(await ask('POST /api {"password": "a"}', 'GET /', 'POST /login')).toEqual(['200 1', '200 2', '200 3'])
    expect(await read(page('/', 'cookie: id=1'))).toContain(DEFERRED)
    expect(brief(await read(page('/')))).toBe('200 1')
    expect(existsSync(join(dir, 'state/.hp-saves'))).toBe(false)
  })

  it('answers the pages that make a token itself, and leaves those with a duration or a fixed id to a read', async () => {
    const setup = `const tokens = new Set()
      const make = () => { const token = crypto.randomUUID(); tokens.add(token); return token }
      const pages = {
        '/body': () => '<input name="csrf" value="' + make() + '">',
        '/header': (response) => void response.setHeader('x-csrf-token', make()),
        '/redirect': (response) => void response.writeHead(302, { location: '/start;id=' + make() }),
        '/timed': () => 'abcdef0123456789 took ' + performance.now() + ' ms at ' + process.hrtime.bigint(),
        '/traced': (response) => response.setHeader('x-trace', make()) && 'abcdef0123456789',
        '/shuffled': () => (++count % 2 ? 'first-long-name second-long-name' : 'second-long-name first-long-name')
      }`
    const { ask, read } = await open(setup, 'pages[url] ? pages[url](response) : tokens.has(url.slice(1))')
    for (const path of ['/body', '/header', '/redirect', '/body']) expect(await read(page(path))).toContain(DEFERRED)
    for (const path of ['/timed', '/traced', '/shuffled']) expect(await read(page(path))).toMatch(/^HTTP 200/)
    const [form] = await ask('GET /body')
    expect(await ask(`POST /${form?.split('"')[3]}`)).toEqual(['200 true'])
  })

  it('is stopped for a save on SIGTERM, keeps what a GET changes, and says so', async () => {
    const setup = `count = fs.existsSync('count') ? Number(fs.readFileSync('count')) : 0
      process.on('SIGTERM', () => { fs.writeFileSync('count', String(count)); process.exit() })`
    const { ask, read, fileOf, node } = await open(setup, '++count')
    expect(await ask('POST /', 'GET /redeem', 'POST /')).toEqual(['200 1', '200 2', '200 3'])
    expect([fileOf('count'), node.runner.lostMemory]).toEqual(['3', expect.stringContaining('only when it is stopped')])
    expect(await read(page('/redeem'))).toContain(DEFERRED)
  })

  it('learns of a save on SIGTERM at a restart, which no rehearsal in that ledger undoes', async () => {
    const setup = `count = fs.existsSync('count') ? Number(fs.readFileSync('count')) : 0
      process.on('SIGTERM', () => { fs.writeFileSync('count', String(count)); process.exit() })
      setInterval(() => count = 0, 3600e3)`
    const { ask, send, fileOf } = await open(setup, '++count')
    await ask('GET /', 'POST /')
    expect((await send(['POST /'], { renews: 'common' })).answers.map(brief)).toEqual(['200 3'])
    expect(fileOf('count')).toBe('3')
  })

  it('keeps a page out of the result, which tells only its status and when the server has started', async () => {
    const [one, other] = [await open('', "'1 ' + ++count"), await open('', "'2 ' + ++count")]
    const local = 'GET /\nhp-local: 1\n'
    const [first, second] = [await one.send([local, local]), await other.send([local, local])]
    const pagesOf = (run: typeof first) => run.outcome.localOutputs?.map((each) => brief(`${each}`))
    expect([first.answers, first.stateRoot]).toEqual([second.answers, second.stateRoot])
    expect(first.answers[1]).toMatch(/^HTTP 200\nhp-local: 1\nhp-server-start: \w+\n\n$/)
    expect(pagesOf(first)).toEqual(['200 1 1', '200 1 2'])
    const [stayed, restarted] = [await one.send([local]), await other.send([local], { continues: false })]
    expect([stayed.answers, pagesOf(stayed)]).toEqual([[first.answers[0]], ['200 1 3']])
    expect(restarted.answers).not.toEqual(stayed.answers)
  })

  it('leaves room for the answers of writes, and agrees on a page whatever its size and its tag', async () => {
    const [one, other] = [
      await open('', "'x'.repeat(method === 'GET' ? 5e6 : 2e6)"),
      await open('', "(response.statusCode = method === 'GET' ? 416 : 200, 'x'.repeat(method === 'GET' ? 7e6 : 2e6))")
    ]
    const messages = [...Array<string>(6).fill('GET /\nhp-local: 1\n'), 'POST /\nhp-local: 1\n']
    const [first, second] = [await one.send(messages), await other.send(messages)]
    expect(first.answers.map((each) => each.slice(0, 99))).toEqual(second.answers.map((each) => each.slice(0, 99)))
    expect(first.answers[6]?.length).toBeGreaterThan(2e6)
    const heads = first.outcome.localOutputs?.map((each) => each.toString('latin1', 0, 8))
    expect(heads).toEqual([...Array(5).fill('HTTP 200'), 'HTTP 503'])
    expect(`${first.outcome.localOutputs?.[5]}`).toContain('hp-page-digest: 200 5000000')
  })

  it('keeps an unsaved write when another request writes beside the code, or computes for too long', async () => {
    const setup = `const work = (url) => {
        if (url === '/stray') fs.writeFileSync(__dirname + '/stray', '')
        while (url === '/slow' && !fs.existsSync('../bin/go'));
      }`
    const keys = { data: ['bin/db'], adapteroptions: { timeout: 2 } }
    const { ask, dir } = await open(setup, '(work(url), ++count)', keys)
    expect(await ask('POST /part', 'POST /stray')).toEqual(['200 1', expect.stringMatching(/^502 .*bin\/stray/)])
    const slow = ask('POST /slow')
    await delay(4000)
    writeFileSync(join(dir, 'bin/go'), '')
    await slow
    expect(await ask('POST /part')).toEqual(['200 4'])
  })

  it('runs a long timer in a ledger without requests, and awaits it from then on', async () => {
    const { ask, send, fileOf } = await open('', "void setTimeout(() => fs.writeFileSync('last', url), 20_000)")
    await ask('GET /page', 'POST /a')
    await send([], { minutes: 1 })
    expect(fileOf('last')).toBe('/a')
    await send(['POST /b'], { minutes: 2 })
    expect(fileOf('last')).toBe('/b')
  })

  it('does not speed up the clock of a server that saves at once beside a background job', async () => {
    const setup = "setInterval(() => fs.writeFileSync('job', String(++count)), 30_000)"
    const { ask } = await open(setup, "(fs.writeFileSync('note', url), count)")
    const answers = await ask(...Array<string>(12).fill('POST /note'))
    expect(answers.at(-1)).toBe('200 0')
  })

  it('stays beside a database that it has locked for itself, with the same state on each node', async () => {
    const setup = `const db = new (require('node:sqlite').DatabaseSync)('app.db')
      db.exec('PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS steps (number)')`
    const answer = `[db.exec('INSERT INTO steps VALUES (1)') ?? ++count, db.prepare('SELECT count(*) n FROM steps').get().n]`
    const [one, other] = [await open(setup, answer), await open(setup, answer)]
    for (const count of [1, 2, 3]) {
      const [first, second] = [await one.send(['POST /']), await other.send(['POST /'])]
      expect([first.answers.map(brief), first.stateRoot]).toEqual([[`200 ${count},${count}`], second.stateRoot])
    }
    expect((await one.send(['POST /'], { continues: false })).answers.map(brief)).toEqual(['200 1,4'])
  })

  it('takes a pool that renews its connection for no late save', async () => {
    const setup = `const connect = () => new (require('node:sqlite').DatabaseSync)('app.db')
      let db = connect()
      db.exec('PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS users (name)')
      setInterval(() => { db.close(); db = connect() }, 3600e3)`
    const { ask } = await open(setup, "(db.prepare('SELECT * FROM users').get(), ++count)")
    expect(await ask('POST /ada', 'POST /ada')).toEqual(['200 1', '200 2'])
  })

  it('starts once in a ledger if it is stopped for a mapped file', NEEDS_PYTHON, async () => {
    const app = `
import mmap, sys, wsgiref.simple_server
print("starting", file=sys.stderr, flush=True)
file = open("table", "a+b")
file.truncate(1)
table = mmap.mmap(file.fileno(), 1)
def serve(request, start):
    table[0] += 1
    start("200 OK", [])
    return [b"%d" % table[0]]
wsgiref.simple_server.make_server("127.0.0.1", 3000, serve).serve_forever()`
    const json = { adapter: 'http', binary: '/usr/bin/python3', binargs: ['bin/app.py'] }
    const { send, dir } = await openAdapted(json, { 'bin/app.py': app })
    for (const count of [1, 2]) expect((await send(['POST /'])).answers.map(brief)).toEqual([`200 ${count}`])
    expect(readFileSync(join(dir, 'log/contract.stderr.log'), 'utf8').match(/starting/g)).toHaveLength(2)
  })

  it('is stopped after each ledger while nodes of release 0.13 may take part', async () => {
    const { send, dir } = await open('', '++count')
    const config = { ...(await loadConfig(dir)).consensus, wireVersion: 10 }
    for (const _ of [1, 2])
      expect((await send(['POST /\nhp-local: 1\n'], { config })).answers.map(brief)).toEqual(['200 1'])
  })
})
