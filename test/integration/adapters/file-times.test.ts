/** The times of an adapted server's files, through the node's own runner, state and replica. */
import { cpSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { parseResponse } from '../../../src/adapters/http/message.ts'
import { readMarks } from '../../../src/adapters/http/read-verdict.ts'
import { YOUNG_LEDGERS } from '../../../src/base/model/wire.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { NEEDS_TRACER } from '../../unit/adapters/world-helpers.ts'

/** The path is a script. Each start writes the same settings again. */
const SERVER = `
const fs = require('fs')
const put = (path, text = 'x') => fs.writeFileSync(path, text)
const ns = (path) => String(fs.lstatSync(path, { bigint: true }).mtimeNs)
const all = () => Object.fromEntries(['.', ...fs.readdirSync('.', { recursive: true })].map((path) => [path, ns(path)]))
put('settings.new'), fs.renameSync('settings.new', 'settings')
require('http').createServer(({ url }, response) => {
  response.setHeader('last-modified', fs.statSync('settings').mtime.toUTCString())
  response.setHeader('etag', '"' + ns('settings') + '"')
  response.end(JSON.stringify(eval(decodeURIComponent(url.slice(1))) ?? null))
}).listen(3000)`
const KEPT = { continues: true }
const RESTARTED = { continues: false }

const post = (script: string) => `POST /${encodeURIComponent(script)}`
const parse = (answer = '') => JSON.parse(brief(answer).replace(/^200 /, ''))
/** Ledger n has the time 1000 n. */
const toMs = (ns: unknown) => Number(BigInt(String(ns)) / 1_000_000n) - 1_800_000_000_000
const inMs = (times: object) => Object.fromEntries(Object.entries(times).map(([path, ns]) => [path, toMs(ns)]))

async function open(options: object = {}, keys: object = {}) {
  const json = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], adapteroptions: { linger: 0, ...options } }
  const adapted = await openAdapted(json, { 'bin/app.js': SERVER }, keys)
  const ask = async (scripts: string[], more: Parameters<typeof adapted.send>[1] = KEPT) =>
    parse((await adapted.send(scripts.map(post), more)).answers.at(-1))
  const look = async (script = 'all()') => parse(await adapted.read(`GET /${encodeURIComponent(script)}`))
  const commit = async () => adapted.node.state.commit((await adapted.node.state.scan()).root)
  return { ...adapted, ask, look, commit, state: join(adapted.dir, 'state') }
}

describe('the files of an adapted server', { ...NEEDS_TRACER, timeout: 300_000 }, () => {
  it('keep the times of their changes in reads, after a restart and after an undo', async () => {
    const { ask, look, send, read, state, commit, node } = await open({ shutdown: true })
    writeFileSync(join(state, 'old'), '')
    await commit()
    await send([])
    expect(toMs(await look('ns("old")'))).toBe(999)
    const seen = await ask(['fs.mkdirSync("d"); put("d/a"); put("same")', 'put("big", "x".repeat(2e6)); ns("big")'])
    await ask([
      'fs.renameSync("d", "e"); fs.linkSync("big", "link"); fs.chmodSync("big", 0o444); put("same")',
      'put("set"); fs.utimesSync("set", 1, 1800000100.5); fs.symlinkSync("old", "soft"); fs.rmSync(".hp-times")'
    ])
    const { committedRoot } = node.state
    const times = await ask(['all()'])
    expect(inMs(times)).toEqual({
      ...{ '.': 3001, old: 999, settings: 1999, e: 2001, 'e/a': 2000 },
      ...{ big: 2001, link: 2001, same: 3000, set: 100_500, soft: 3001 }
    })
    expect(times.big).toBe(seen)
    expect(await look()).toEqual(times)
    await look('put("same")')
    expect(await look()).toEqual(times)
    await send([], KEPT)
    expect(await ask(['all()'], RESTARTED)).toEqual(times)
    expect(await ask(['put("old"); process.exit()', 'all()'])).toEqual(times)
    for (const answer of [await read('GET /0'), ...(await send([post('0')], KEPT)).answers])
      expect(answer).toContain(`last-modified: Fri, 15 Jan 2027 08:00:01 GMT\netag: "${times.settings}"`)
    expect(node.state.committedRoot).toBe(committedRoot)
    await ask(['put("same")'])
    expect(toMs(await look('ns("same")'))).toBe(9000)
  })

  it('keep the time of a late save when a later request is undone', async () => {
    const { ask, look, send } = await open({ linger: undefined })
    await send([])
    expect(toMs(await ask(['setTimeout(() => put("late"), 500); ns(__filename)']))).toBe(999)
    expect(toMs(await ask(['process.exit()', 'ns("late")']))).toBe(2000)
    expect(toMs(await look('ns("late")'))).toBe(2000)
  })

  it('have the same times on a node that has copied the state, also without a tracer', async () => {
    const [first, ...others] = [await open(), await open(), await open({}, { sandbox: 'off' })]
    // These outgrow the tracer's first table.
    await first.ask(['fs.mkdirSync("d"); for (let n = 0; n < 2100; n++) put("d/" + n, "")', 'put("a"); put("b")'])
    for (const other of others) {
      await other.send([])
      cpSync(first.state, other.state, { recursive: true })
      await other.commit()
    }
    const results: unknown[] = []
    for (const each of [first, ...others]) {
      const remove = 'for (let n = 0; n < 2100; n += 2) fs.unlinkSync("d/" + n)'
      const scripts = ['put("c"); fs.renameSync("a", "z")', 'fs.utimesSync("b", 1, 1800000000)', remove]
      await each.ask(scripts, each === first ? KEPT : RESTARTED)
      const paths = '["c", "z", "b", "d", ...fs.readdirSync("d").map((name) => "d/" + name)]'
      results.push([(await each.ask([`[...new Set(${paths}.map(ns))]`])).map(toMs), each.node.state.committedRoot])
    }
    expect(results).toEqual(Array(3).fill([[2000, 1001, 0, 2002, 1000], first.node.state.committedRoot]))
  })

  it.each([undefined, true])('leave one state with and without a tracer, if times is %s', async (times) => {
    const nodes = [await open({ times }), await open({ times }, { sandbox: 'off' })]
    const results: unknown[] = []
    for (const { send, state } of nodes) {
      const { answers, stateRoot } = await send([post('put("a")')], { seq: YOUNG_LEDGERS + 1 })
      expect(existsSync(join(state, '.hp-times'))).toBe(times === true)
      results.push([answers, stateRoot])
    }
    expect(results[0]).toEqual(results[1])
  })

  it('get a new time from a POST that is declared as a read only in a ledger', async () => {
    const { ask, read } = await open({ reads: ['/*'] })
    const time = await ask(['put("a"); ns("a")'])
    expect(await read(post('fs.utimesSync("a", 1, 9)'))).toMatch(/^HTTP 405.*hp-adapter: writes/s)
    expect(parse(await read(post('ns("a")')))).toBe(time)
  })

  it('get a new time from a GET in a ledger, unless they are disposable', async () => {
    const { ask, read, send, look } = await open({ linger: undefined, disposable: ['lock'] })
    const time = await ask(['put("session"); put("lock"); ns("session")'])
    const touch = (path: string) => `GET /${encodeURIComponent(`fs.utimesSync("${path}", new Date(), new Date())`)}`
    const marksOf = async (request: string) => readMarks(parseResponse(Buffer.from(await read(request))))
    expect(await marksOf(touch('lock'))).toMatchObject({ cause: null })
    for (const method of ['HEAD', 'OPTIONS'])
      expect(await marksOf(touch('session').replace('GET', method))).toMatchObject({ cause: null })
    // A caller who can have no ledger gets the read's own answer.
    const marks = await marksOf(touch('session'))
    expect(marks).toMatchObject({ cause: 'state', written: ['state/session'], hasAnswer: true })
    expect(await look('ns("session")')).toBe(time)
    expect(await marksOf('GET /0')).toMatchObject({ cause: null })
    expect((await send([`${touch('session')}\nhp-saves-late: 1\n\n`])).answers.map(brief)).toEqual(['200 null'])
    expect(toMs(await look('ns("session")'))).toBe(2000)
  })

  it('cannot have the name of the record', async () => {
    const { send, state } = await open()
    const { answers } = await send([post('put("a"); put(".hp-times")'), post('put("b")')])
    expect(answers.map(brief)).toEqual([expect.stringMatching(/^502 .*use another name/), '200 null'])
    expect(['a', 'b'].map((name) => existsSync(join(state, name)))).toEqual([false, true])
  })

  it('get no times before wire version 10, as on nodes of release 0.8', async () => {
    const { send, ask, state, dir } = await open()
    const config = { ...(await loadConfig(dir)).consensus, wireVersion: 9 }
    const { answers } = await send([post('put("a")')], { config })
    expect(answers).toEqual(['HTTP 200\n\nnull'])
    expect(existsSync(join(state, '.hp-times'))).toBe(false)
    expect([await ask(['ns("a")']), await ask(['ns("a")'], RESTARTED)].map(toMs)).toEqual([1999, 1999])
  })
})
