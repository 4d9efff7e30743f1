// Slow: starts web servers.
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { parseRequest, parseResponse } from '../../../src/adapters/http/message.js'
import { keepsAccessTimes } from '../../../src/adapters/http/passing-writes.js'
import { ReadServer } from '../../../src/adapters/http/reader.js'
import { listHolds } from '../../../src/adapters/machine.js'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { needs } from '../../helpers/needs.js'
import { type Tree, writeTree } from '../../helpers/trees.js'

const probed = mkdtempSync(join(tmpdir(), 'access-'))
const CAN_TAKE_BACK = needs(
  '/proc and access times',
  listHolds([], probed) !== null && (await keepsAccessTimes(probed))
)
rmSync(probed, { recursive: true })

/** The server runs `start`, and then each path as a script. It answers with its count of requests and the value. */
async function open(start: string, files: Tree) {
  const script = `const fs = require('fs'); const text = (path) => fs.readFileSync(path, 'utf8'); let count = 0; ${start}
require('http').createServer(({ url }, response) => response.end(++count + ' ' + eval(decodeURIComponent(url.slice(1))))).listen(1)`
  const dir = await makeTempDir()
  const state = writeTree(join(dir, 'state'), files)
  mkdirSync(join(dir, 'own'))
  const options = { ...DEFAULT_OPTIONS, timeout: 600 }
  const reader = new ReadServer(['node', '-e', script], options, state, join(dir, 'own'), join(dir, 'copy'))
  onTestFinished(() => reader.stop())
  const read = async (code: string): Promise<string> => {
    const request = parseRequest(Buffer.from(`GET /${encodeURIComponent(code)}\nhost: a`))
    const { status, body } = parseResponse(await reader.serve(request, 'version'))
    return status === 503 ? await read(code) : String(body)
  }
  return { read, state }
}

beforeEach(() => void vi.spyOn(console, 'error').mockImplementation(() => {}))
afterEach(() => void vi.restoreAllMocks())

describe("a read's write", CAN_TAKE_BACK, () => {
  it('to a log, a session or a file that is never read is taken back without a restart', async () => {
    const start = `const log = fs.openSync('app.log', 'a'); fs.writeSync(log, 'start,')`
    const { read, state } = await open(start, { 'app.log': 'old,', 'sessions/a': 'agreed', visit: 'agreed' })
    const write = `fs.writeSync(log, 'line,'); fs.writeFileSync('visit', 'now')
      fs.writeFileSync('sessions/new', text('sessions/a') + ' longer'); fs.renameSync('sessions/new', 'sessions/a')
      fs.mkdirSync('cache', { recursive: true }); fs.writeFileSync('cache/page', ''); fs.appendFileSync('error.log', 'line,')
      fs.writeFileSync('sessions/' + crypto.randomUUID(), 'guest')`
    for (let count = 0; count < 3; count++) await read(write)
    const show = `[text('app.log'), text('visit'), text('sessions/a'), fs.readdirSync('sessions'), fs.readdirSync('cache')].join('|')`
    // The first read is repeated once.
    expect(await read(show)).toBe('5 old,start,|agreed|agreed|a|')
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
    ['extended', 'events.log', `kept += ' new'; fs.appendFileSync('events.log', ' new')`],
    ['removed', 'sessions.json', `kept = ''; fs.rmSync('sessions.json', { force: true })`],
    ['made', 'tmp/db.json', `fs.writeFileSync('tmp/db.json', kept = 'new')`],
    ['made once', 'tmp/db.json', `kept === 'new' || fs.writeFileSync('tmp/db.json', kept = 'new')`]
  ])('shows in no later answer of a server that has loaded the file late, and has %s it', async (_, path, write) => {
    const { read } = await open('', { 'sessions.json': 'agreed', 'events.log': 'agreed', 'tmp/other': '' })
    await read(`${load(path)}; ${write}`)
    expect(await read(load(path))).toBe('1 agreed')
  })

  it.each([
    ['reads one of them', `text(id + '.html')`, '3'],
    ['reads none', '', '1'],
    ['rewrites the other', `text(id + '.html'); fs.writeFileSync(id + '.tree', 'again')`, '1']
  ])('to the two files of a cached page is taken back if the server %s', async (_, hit, count) => {
    const { read } = await open(`const id = 'cache/${'0123456789'.repeat(3)}'`, { 'cache/other': 'agreed' })
    const miss = `for (const kind of ['tree', 'html']) fs.writeFileSync(id + '.' + kind, 'page')`
    await read(`if (fs.existsSync(id + '.html')) { ${hit} } else ${miss}`)
    expect(await read(`fs.readdirSync('cache')`)).toBe(`${count} other`)
  })

  it('to a remembered file is not excused by another of the same long name, which is no id', async () => {
    const { read } = await open(`const name = 'cache/visitors_of_all_the_pages'`, { 'cache/other': 'agreed' })
    const make = `for (const kind of ['json', 'ttl']) fs.writeFileSync(name + '.' + kind, globalThis.kept = 'new')`
    await read(`if (globalThis.kept) text(name + '.ttl'); else ${make}`)
    expect(await read(`globalThis.kept ?? 'agreed'`)).toBe('1 agreed')
  })

  it('is not cut off a file that has grown by being rewritten', async () => {
    const { read } = await open(`fs.writeFileSync('log.json', '[]')`, { other: '' })
    await read(`fs.writeFileSync('log.json', JSON.stringify([...JSON.parse(text('log.json')), 'new']))`)
    expect(await read(`text('log.json')`)).toBe('1 []')
  })

  it('is cut off a log that the server opens for each line', async () => {
    const { read } = await open(`fs.appendFileSync('app.log', 'start,')`, { other: '' })
    for (let count = 0; count < 2; count++) await read(`fs.appendFileSync('app.log', 'line,')`)
    expect(await read(`text('app.log')`)).toBe('3 start,')
  })
})
