/** A server that answers first and saves later: on a node, and in the profiling run of `check`. */
import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import type { AdaptedCommand } from '../../src/adapters/options.ts'
import { profileProgram, proposePlaces } from '../../src/cli/debug/check/adapters/profile.ts'
import { Visits } from '../../src/cli/debug/check/adapters/visits.ts'
import { adaptedCommandOf, Lab } from '../../src/cli/debug/check/lab.ts'
import { examineSurroundings } from '../../src/operator/diagnosis/sandbox.ts'
import { brief, openAdapted, prepareAdapted } from '../helpers/adapted.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { NEEDS_PYTHON, skipFor } from '../helpers/needs.ts'
import { findTracingLack } from '../helpers/tracing-lack.ts'

const NEEDS_WORLD = skipFor(findTracingLack())
const DAY = 24 * 60

/** Each path adds a note in memory, once. `saving` decides when `save` runs. */
const notesServer = (saving: string, onRequest = '') => ({
  'bin/app.js': `
const fs = require('fs')
let notes = fs.existsSync('notes') ? fs.readFileSync('notes', 'utf8') : ''
let saved = notes
const save = () => {
  if (saved === notes) return
  fs.writeFileSync('notes.new', saved = notes)
  fs.renameSync('notes.new', 'notes')
}
${saving}
require('http').createServer(({ url }, response) => {
  if (url === '/crash') fs.writeFileSync('notes', 'damaged'), process.exit(1)
  ${onRequest}
  response.end(notes += url)
}).listen(3000)`
})
const AT_END = "process.on('SIGTERM', () => { save(); process.exit() })"
const jsonOf = (adapteroptions: object) => ({
  adapter: 'http',
  binary: 'node',
  binargs: ['bin/app.js'],
  adapteroptions
})
const statusesOf = ({ answers }: { answers: string[] }) => answers.map((answer) => brief(answer).slice(0, 3))

/** Ledgers of the past cost no real waits. */
const PAST = { timeMs: 1_600_000_000_000 }

describe('with no options, an answered write', NEEDS_WORLD, () => {
  const SAVE_AT = 'const saveAt = (ms) => Date.now() < ms ? setTimeout(saveAt, ms - Date.now(), ms) : save()'
  const SESSION = "fs.writeFileSync('session', url)"

  it.each([
    ['two seconds later and on SIGTERM', AT_END, 'setTimeout(save, 2000)'],
    ['only on SIGTERM', AT_END, ''],
    ['every 50 s', 'setInterval(save, 50_000); setInterval(() => {}, 10)', ''],
    ['by a chain of timers, behind a session', '', `${SESSION}; setTimeout(setTimeout, 9000, save, 30_000)`],
    ['by the wall clock, behind a session', SAVE_AT, `${SESSION}; saveAt(Date.now() + 4000)`],
    ['every ten minutes and on SIGTERM', `setInterval(save, 600_000); ${AT_END}`, ''],
    ['on SIGTERM, and would crash in an hour', `setTimeout(process.exit, 3_600_000, 1); ${AT_END}`, ''],
    ['8 s after SIGTERM, and never ends', "process.on('SIGTERM', () => setTimeout(save, 8000))", '']
  ])('is in its own ledger if the server saves %s', async (_, saving, onRequest) => {
    const { send, fileOf, node } = await openAdapted(jsonOf({}), notesServer(saving, onRequest))
    expect(statusesOf(await send(['POST /a', 'POST /crash', 'POST /b'], PAST))).toEqual(['200', '502', '200'])
    expect(fileOf('notes')).toBe('/a/b')
    expect((await send(['POST /c'], { ...PAST, continues: false })).answers.map(brief)).toEqual(['200 /a/b/c'])
    expect(node.runner.lateWrite).toBeNull()
  })

  it.each([
    ['every ten minutes', 'setInterval(save, 600_000)', ''],
    ['by the wall clock after an hour', SAVE_AT, 'saveAt(Date.now() + 3_600_000)']
  ])('is refused if the server only saves %s, and the other requests stay', async (_, saving, onRequest) => {
    const atOnce = `if (url === '/login') return ${SESSION}, response.end(); ${onRequest}`
    const { send, fileOf } = await openAdapted(jsonOf({}), notesServer(saving, atOnce))
    const { answers } = await send(['POST /login', 'POST /a'])
    expect(answers.map(brief)).toEqual(['200 ', expect.stringMatching(/^502 .*SIGTERM.*had no effect/)])
    expect(fileOf('session')).toBe('/login')
    expect(() => fileOf('notes')).toThrow('ENOENT')
  })

  it('is refused if a timer ends the server before it has saved', async () => {
    const { send } = await openAdapted(jsonOf({}), notesServer(`setTimeout(process.exit, 30_000, 1); ${AT_END}`))
    expect(brief((await send(['POST /a'])).answers[0] ?? '')).toMatch(/^502 .*has ended the server/)
  })

  it('is refused if the server is still at work when its time to stop is over', async () => {
    const files = notesServer("process.on('SIGTERM', () => { for (;;); })", SESSION)
    const { send, fileOf } = await openAdapted(jsonOf({ timeout: 3 }), files)
    expect(brief((await send(['POST /a'], { isUntimed: true })).answers[0] ?? '')).toMatch(/^502 .*still at work/)
    expect(() => fileOf('session')).toThrow('ENOENT')
  })

  it('keeps what a long timer of the server would expire, also after a search', async () => {
    const saving = `setTimeout(() => notes = '', 3_600_000); process.on('SIGTERM', () => { save(); process.exit() })`
    const search = "if (url === '/search') return response.end(String(Date.now()))"
    const { send, fileOf } = await openAdapted(jsonOf({}), { ...notesServer(saving, search), 'state/notes': '/a' })
    for (const timeMs of [1_800_000_000_000, 1_800_000_002_000]) {
      expect((await send(['POST /search'], { timeMs })).answers.map(brief)).toEqual([`200 ${timeMs}`])
      expect(fileOf('notes')).toBe('/a')
    }
  })
})

describe('a server in Python', { ...NEEDS_WORLD, ...NEEDS_PYTHON }, () => {
  const PYTHON = `
import http.server, signal, threading, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        if self.path == "/timer": threading.Timer(0.4, lambda: open("notes", "w").write("timer")).start()
        if self.path == "/alarm": signal.alarm(19); signal.setitimer(signal.ITIMER_REAL, 0.3)
        self.send_response(200); self.end_headers(); self.wfile.write(b"%d" % (1000 * time.monotonic()))
server = http.server.HTTPServer(("", 8000), Handler)
signal.signal(signal.SIGALRM, lambda *_: open("notes", "w").write("alarm"))
signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
server.serve_forever()
open("notes", "w").write("stopped")`

  it('saves by a timer and by an alarm within the ledger', async () => {
    const json = { ...jsonOf({ bytecode: false }), binary: 'python3', binargs: ['bin/app.py'] }
    const { send, fileOf } = await openAdapted(json, {
      'bin/app.py': PYTHON.replace(/signal.signal\(signal.SIGTERM.*/, '')
    })
    for (const cause of ['timer', 'alarm']) {
      await send([`POST /${cause}`], { minutes: 1 })
      expect(fileOf('notes')).toBe(cause)
    }
  })

  it.each([
    [
      'a signal sets the flag of `shutdown`',
      'stop = lambda *_: setattr(server, "_BaseServer__shutdown_request", True)'
    ],
    ['the server has `service_actions`', 'stop = lambda *_: setattr(server, "due", 1)\nserver.service_actions = act']
  ])('keeps its way to end if %s', async (_, stopping) => {
    const program = PYTHON.replace(
      /signal.signal\(signal.SIGTERM.*/,
      `def act():\n    if hasattr(server, "due"): server._BaseServer__shutdown_request = True\n${stopping}\nsignal.signal(signal.SIGTERM, stop)`
    )
    const options = { timeout: 19, bytecode: false }
    const json = { ...jsonOf(options), binary: 'python3', binargs: ['bin/app.py'] }
    const { send, fileOf } = await openAdapted(json, { 'bin/app.py': program })
    await send(['POST /'])
    expect(fileOf('notes')).toBe('stopped')
  })
})

describe('the alarm about lost writes', NEEDS_WORLD, () => {
  const STAYING = jsonOf({ shutdown: false })
  const AS_GIT = `
    const place = 'objects' + url
    fs.mkdirSync(place + '/closed', { recursive: true })
    fs.chmodSync(place + '/closed', 0o555)
    fs.writeFileSync(place + '/read-only', 'x', { mode: 0o444 })
    fs.writeFileSync(place + '/linked', 'x')
    fs.linkSync(place + '/linked', '.' + url)`

  it('is silent for read-only files and hard links, which the node changes between ledgers', async () => {
    const { send, node } = await openAdapted(STAYING, notesServer('', AS_GIT))
    for (const messages of [['PUT /a'], ['PUT /b'], [], ['PUT /c']])
      expect(statusesOf(await send(messages))).toEqual(messages.map(() => '200'))
    await send([], { renews: 'common' })
    expect(node.runner.lateWrite).toBeNull()
  })

  it.each(['read-only', 'linked'])('still sounds for a late write to a %s file', async (name) => {
    const saving = `${AS_GIT}; setTimeout(() => fs.writeFileSync(place + '/${name}', 'y'), 500)`
    const { send, node } = await openAdapted(STAYING, notesServer('', saving))
    await send(['PUT /a'])
    await send(['PUT /b'])
    expect(node.runner.lateWrite).toContain(`the server wrote objects/a/${name} after`)
  })

  it('sounds for a save on SIGTERM, which the coming ledger gets', async () => {
    const { send, node, fileOf } = await openAdapted(STAYING, notesServer(AT_END))
    await send(['POST /a'])
    await send([], { minutes: DAY })
    expect([fileOf('notes'), node.runner.lateWrite]).toEqual(['/a', expect.stringContaining('when it was stopped')])
  })

  it('names the file that a GET has saved too late to get a ledger', async () => {
    const saving = "if (url !== '/confirm') return response.end(); setTimeout(save, 2500)"
    const { read, node } = await openAdapted(STAYING, notesServer('', saving))
    // A starved adapter may see the save in time, and ask for a ledger.
    while (brief(await read('GET /confirm')) !== '200 /confirm');
    await delay(2600)
    expect(brief(await read('GET /page'))).toBe('200 ')
    const raised = examineSurroundings(node.runner).filter(({ code }) => code === 'lost-write')
    expect(JSON.stringify(raised)).toContain('wrote to state/notes after it had answered a read')
  })
})

async function subjectOf(adapteroptions: object, files: Record<string, string>) {
  const { binary, binargs, keys, install } = (await prepareAdapted(jsonOf(adapteroptions), files)).contract
  return { binary, binargs, extra: { ...keys, exectimeout: 300_000 }, install }
}

describe('on the simulated machines of `check`, as on a node,', NEEDS_WORLD, () => {
  it.each([
    [50_000, { status: 200, written: ['notes'] }],
    [600_000, { status: 502, written: [] }]
  ])('a save after %i ms gives %j', async (ms, expected) => {
    const subject = await subjectOf({}, notesServer('', `setTimeout(save, ${ms})`))
    const lab = new Lab(subject, await makeTempDir(), 0, new AbortController().signal)
    expect(await new Visits(lab, [Buffer.from('POST /a')]).play({ about: '' })).toMatchObject([expected, expected])
  })
})

describe('the survey', NEEDS_WORLD, () => {
  async function survey(files: Record<string, string>) {
    const subject = await subjectOf({ shutdown: false }, files)
    const command = adaptedCommandOf(subject) as AdaptedCommand
    const run = { workDir: await makeTempDir(), signal: new AbortController().signal }
    const found = (await profileProgram(subject, [Buffer.from('POST /a')], run)).survey ?? { beside: [] }
    const needs = proposePlaces(found.beside, command.options, true, found.databaseLogs)
    return { ...found, settings: Object.fromEntries(needs.map(({ key, value }) => [key, value])) }
  }

  it("takes a database's log beside the code for data, whatever its name and folder", async () => {
    const saving = `fs.mkdirSync(__dirname + '/logs'); fs.writeFileSync(__dirname + '/logs/queue.log', '\\0')
      for (const name of ['shop.script', 'shop.log', 'app.log']) fs.writeFileSync(__dirname + '/' + name, 'text')`
    const { settings } = await survey(notesServer(saving, "fs.writeFileSync('notes', url)"))
    expect(settings).toEqual({ data: ['bin/logs/', 'bin/shop.log', 'bin/shop.script'], local: ['bin/app.log'] })
  })
})
