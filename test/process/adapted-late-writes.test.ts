/** A server that answers first and saves later: with a wrong setting on a node, and in the profiling run of `check`. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { type AdaptedCommand, LATE_FOLDER } from '../../src/adapters/options.js'
import { judgeProfile, profileProgram } from '../../src/cli/debug/check/adapters/profile.js'
import { adaptedCommandOf } from '../../src/cli/debug/check/lab.js'
import { examineSurroundings } from '../../src/operator/diagnosis/sandbox.js'
import { brief, openAdapted, prepareAdapted } from '../helpers/adapted.js'
import { makeTempDir } from '../helpers/cluster.js'
import { NEEDS_PYTHON, skipFor } from '../helpers/needs.js'
import { findTracingLack } from '../helpers/tracing-lack.js'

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

describe('a POST that saves nothing', NEEDS_WORLD, () => {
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
  const NODE = `require('http').createServer((_, response) => response.end(String(Math.round(performance.now())))).listen(3000)`
  /** The ledgers are a second apart, and a wait would take the server's clock further. */
  async function expectNoWait(send: Awaited<ReturnType<typeof openAdapted>>['send'], minutes = 0): Promise<void> {
    const readClock = async () => Number(brief((await send(['POST /'], { minutes })).answers[0] ?? '').slice(4))
    await readClock()
    expect(-(await readClock()) + (await readClock())).toBeCloseTo(1000, -1)
  }

  it('is not waited for if Node.js has no timer', async () => {
    await expectNoWait((await openAdapted(jsonOf({ linger: 100 }), { 'bin/app.js': NODE })).send)
  })

  it('nor in Python, unless a timer or an alarm may save, and the server still shuts down', NEEDS_PYTHON, async () => {
    const json = { ...jsonOf({ overtime: 4000, bytecode: false }), binary: 'python3', binargs: ['bin/app.py'] }
    const { send, fileOf } = await openAdapted(json, { 'bin/app.py': PYTHON })
    await expectNoWait(send)
    for (const cause of ['timer', 'alarm']) {
      await send([`POST /${cause}`], { minutes: 1 })
      expect(fileOf('notes')).toBe(cause)
    }
    // The longer alarm is over by the ledgers' time, however fast they are executed.
    await expectNoWait(send, 2)
    await send(['POST /'], { minutes: DAY })
    expect(fileOf('notes')).toBe('stopped')
  })

  it.each([
    [
      'a signal sets the flag of `shutdown`',
      'stop = lambda *_: setattr(server, "_BaseServer__shutdown_request", True)'
    ],
    ['the server has `service_actions`', 'stop = lambda *_: setattr(server, "due", 1)\nserver.service_actions = act']
  ])('leaves a Python server its way to end if %s', NEEDS_PYTHON, async (_, stopping) => {
    const program = PYTHON.replace(
      /signal.signal\(signal.SIGTERM.*/,
      `def act():\n    if hasattr(server, "due"): server._BaseServer__shutdown_request = True\n${stopping}\nsignal.signal(signal.SIGTERM, stop)`
    )
    const options = { shutdown: true, timeout: 19, bytecode: false }
    const json = { ...jsonOf(options), binary: 'python3', binargs: ['bin/app.py'] }
    const { send, fileOf } = await openAdapted(json, { 'bin/app.py': program })
    await send(['POST /'])
    expect(fileOf('notes')).toBe('stopped')
  })
})

describe('an answered write, with a wrong setting,', NEEDS_WORLD, () => {
  it('is in its own ledger although `linger` is shorter than the period, and although the request is logged', async () => {
    const files = notesServer('setInterval(save, 700)', "fs.appendFileSync('app.log', url + '\\n')")
    const { send, fileOf } = await openAdapted(jsonOf({ linger: 20 }), files)
    await send(['POST /a'])
    expect(fileOf('notes')).toBe('/a')
    // The timer is due just before this request, whose own save is then a whole period away.
    await send(['POST /b'], { minutes: 1 })
    expect(fileOf('notes')).toBe('/a/b')
  })

  it('is in its own ledger after logins that have saved nothing, and the node remembers that it was late', async () => {
    const files = notesServer('', "if (url === '/api/login') return response.end(); setTimeout(save, 900)")
    const { send, fileOf, node } = await openAdapted(jsonOf({}), files)
    for (let login = 0; login < 2; login++) await send(['POST /api/login'])
    expect(node.runner.lateWrite).toBeNull()
    await send(['POST /api/note'])
    expect(fileOf('notes')).toBe('/api/note')
    expect(node.runner.lateWrite).toMatch(/in ledger 3, the server wrote notes \d+ ms after its response/)
  })

  it('is in its own ledger behind a session once one was late, also after a restart', async () => {
    const files = notesServer('', "fs.writeFileSync('session', url); setTimeout(save, 300)")
    const { send, fileOf } = await openAdapted(jsonOf({}), files)
    await send(['POST /a'])
    await send(['POST /b'])
    expect(fileOf('notes')).toBe('/a/b')
    await send(['POST /c'], { minutes: 1, continues: false })
    expect([fileOf('notes'), fileOf('.hp-late-save')]).toEqual(['/a/b/c', '450\n'])
  })

  it('survives a failed request of the ledger in which it is saved', async () => {
    const { send, fileOf, dir } = await openAdapted(jsonOf({ linger: 0 }), notesServer('setInterval(save, 20_000)'))
    await send(['POST /a'])
    expect(existsSync(join(dir, 'state/notes'))).toBe(false)
    expect(statusesOf(await send(['POST /crash'], { minutes: 1 }))).toEqual(['502'])
    expect([fileOf('notes'), existsSync(join(dir, LATE_FOLDER))]).toEqual(['/a', false])
  })

  it('survives a failed request just after the restart at which it is saved', async () => {
    const { send, fileOf } = await openAdapted(jsonOf({ linger: 0 }), notesServer(AT_END))
    await send(['POST /a'])
    expect(statusesOf(await send(['POST /crash'], { minutes: DAY }))).toEqual(['502'])
    expect(fileOf('notes')).toBe('/a')
  })

  it('is saved by a long timer in an idle ledger, and before a restart', async () => {
    const { send, fileOf } = await openAdapted(jsonOf({}), notesServer('setInterval(save, 50_000)'))
    await send(['POST /a'])
    await send([], { minutes: 1 })
    expect(fileOf('notes')).toBe('/a')
    await send(['POST /b'], { minutes: DAY })
    await send([], { minutes: DAY, renews: true })
    expect(fileOf('notes')).toBe('/a/b')
  })

  it('is saved just before a restart by a timer that asks the wall clock whether its time has come', async () => {
    const saving = 'const saveAt = (ms) => Date.now() < ms ? setTimeout(saveAt, ms - Date.now(), ms) : save()'
    const { send, fileOf } = await openAdapted(jsonOf({}), notesServer(saving, 'saveAt(Date.now() + 4000)'))
    await send(['POST /a'])
    await send([], { renews: true })
    expect(fileOf('notes')).toBe('/a')
  })
})

describe('the alarm about lost writes', NEEDS_WORLD, () => {
  const AS_GIT = `
    const place = 'objects' + url
    fs.mkdirSync(place + '/closed', { recursive: true })
    fs.chmodSync(place + '/closed', 0o555)
    fs.writeFileSync(place + '/read-only', 'x', { mode: 0o444 })
    fs.writeFileSync(place + '/linked', 'x')
    fs.linkSync(place + '/linked', '.' + url)`

  it('is silent for read-only files and hard links, which the node changes between ledgers', async () => {
    const { send, node } = await openAdapted(jsonOf({}), notesServer('', AS_GIT))
    for (const messages of [['PUT /a'], ['PUT /b'], [], ['PUT /c']])
      expect(statusesOf(await send(messages))).toEqual(messages.map(() => '200'))
    await send([], { renews: true })
    expect(node.runner.lateWrite).toBeNull()
  })

  it.each(['read-only', 'linked'])('still sounds for a late write to a %s file', async (name) => {
    const saving = `${AS_GIT}; setTimeout(() => fs.writeFileSync(place + '/${name}', 'y'), 500)`
    const { send, node } = await openAdapted(jsonOf({}), notesServer('', saving))
    await send(['PUT /a'])
    await send([])
    expect(node.runner.lateWrite).toContain(`the server wrote objects/a/${name} after`)
  })

  it('names the file that a GET has saved too late to get a ledger', async () => {
    const saving = "if (url !== '/confirm') return response.end(); setTimeout(save, 2500)"
    const { read, node } = await openAdapted(jsonOf({}), notesServer('', saving))
    // A starved adapter may see the save in time, and ask for a ledger.
    while (brief(await read('GET /confirm')) !== '200 /confirm');
    await delay(2600)
    expect(brief(await read('GET /page'))).toBe('200 ')
    const raised = examineSurroundings(node.runner).filter(({ code }) => code === 'lost-write')
    expect(JSON.stringify(raised)).toContain('wrote to state/notes after it had answered a read')
  })
})

describe('the clock after a login and a restart', NEEDS_WORLD, () => {
  /** Returns the time of the first request to the new server, and the one that the old server has stored. */
  async function restart(atStop: string, ...failing: string[]) {
    const saving = `process.on('SIGTERM', () => { fs.writeFileSync('stopped', ${atStop}); process.exit() })`
    const files = { ...notesServer(saving, 'return response.end(String(Date.now()))'), 'state/stopped': 'same' }
    const { send, fileOf } = await openAdapted(jsonOf({ overtime: 50 }), files)
    // Ledgers of the past cost no real waits.
    await send(['POST /login'], { timeMs: LOGIN_MS })
    const { answers } = await send(['GET /', ...failing], { timeMs: LOGIN_MS + 2000, renews: true })
    return { nowMs: Number(brief(answers[0] ?? '').slice(4)), stoppedMs: Number(fileOf('stopped')) }
  }
  const LOGIN_MS = 1_600_000_000_000

  it.for([[[]], [['POST /crash']]])(
    'goes on from the time that the old server has stored, beside %j',
    async ([more]) => {
      const { nowMs, stoppedMs } = await restart('String(Date.now())', ...(more ?? []))
      expect([stoppedMs - LOGIN_MS, nowMs - LOGIN_MS]).toEqual([5000, 5002])
    }
  )

  it('is that of a node without a server, if the old one has changed nothing', async () => {
    expect((await restart("'same'")).nowMs).toBe(LOGIN_MS + 2000)
  })
})

describe('a background job beside SQLite in WAL mode', { ...NEEDS_PYTHON, ...NEEDS_WORLD }, () => {
  /** Each path adds a note in memory. The answer has those notes, and the rows that the start has found. */
  const openServer = (job: string, linger: number) => {
    const app = `
import os, socket, sqlite3, threading, time
connect = lambda: sqlite3.connect('db', isolation_level=None, check_same_thread=False)
notes, db = [], connect()
db.executescript('PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(a UNIQUE)')
assert db.execute('PRAGMA integrity_check').fetchall() == [('ok',)]
found = ''.join(a for a, in db.execute('SELECT a FROM t'))
save = lambda: db.executemany('INSERT OR IGNORE INTO t VALUES (?)', [[note] for note in notes])
def work():
    while not time.sleep(20): ${job}
threading.Thread(target=work, daemon=True).start()
listener = socket.create_server(('127.0.0.1', 8000))
while connection := listener.accept()[0]:
    if words := connection.recv(9999).decode().split():
        notes.append(words[1])
        if words[1] == '/crash': save(); os._exit(1)
        connection.sendall(f'HTTP/1.0 200 OK\\r\\n\\r\\n{found}:{"".join(notes)}'.encode())
    connection.close()`
    const json = { ...jsonOf({ linger, bytecode: false }), binary: 'python3', binargs: ['-S', 'bin/app.py'] }
    return openAdapted(json, { 'bin/app.py': app })
  }

  it('keeps its late save after an undo, without the writes of the failed request', async () => {
    const { send } = await openServer('save()', 0)
    await send(['POST /a'])
    const { answers } = await send(['POST /b', 'POST /crash'], { minutes: 1 })
    expect(brief(answers[0] ?? '')).toBe('200 /a:/b')
    await send([], { minutes: 2 })
    const restarted = await send(['POST /c'], { minutes: 2, continues: false })
    expect(restarted.answers.map(brief)).toEqual(['200 /a/b:/c'])
  })

  it('leaves the state of an idle ledger as on a node without a server, if it changes no data', async () => {
    const { send } = await openServer("db.execute('SELECT * FROM t').fetchall(); open('alive', 'w').close()", 0)
    await send(['GET /a'])
    const { stateRoot } = await send([], { minutes: 1 })
    expect((await send([], { minutes: 2 })).stateRoot).toBe(stateRoot)
  })

  it('may pause within a transaction of an idle ledger, for as long as in any other', async () => {
    const { send } = await openServer("db.execute('BEGIN'); save(); time.sleep(0.02); db.execute('COMMIT')", 50)
    await send(['GET /a'])
    await send([], { minutes: 1 })
    expect((await send(['GET /b'], { minutes: 1 })).answers.map(brief)).toEqual(['200 :/a/b'])
  })
})

describe('the survey', NEEDS_WORLD, () => {
  async function survey(files: Record<string, string>) {
    const { binary, binargs, keys, install } = (await prepareAdapted(jsonOf({}), files)).contract
    const subject = { binary, binargs, extra: { ...keys, exectimeout: 300_000 }, install }
    const command = adaptedCommandOf(subject) as AdaptedCommand
    const run = { workDir: await makeTempDir(), signal: new AbortController().signal }
    const found = (await profileProgram(subject, command, [Buffer.from('POST /a')], run)).survey ?? { beside: [] }
    const { needs } = judgeProfile(found, command.options)
    return { ...found, settings: Object.fromEntries(needs.map(({ key, value }) => [key, value])) }
  }

  it('measures the period of a save, also if a repeated request changes nothing', async () => {
    const { late, settings } = await survey(notesServer(`setInterval(save, 2500); ${AT_END}`))
    expect(late?.[0]?.afterMs).toBeGreaterThan(2400)
    expect(settings).toEqual({ linger: expect.toSatisfy((ms: number) => ms > 2500 && ms < 4000) })
    const once = await survey(notesServer('setInterval(save, 2500)', 'if (notes) return response.end()'))
    expect(once.settings.linger).toBeGreaterThan(2500)
  })

  it("takes a database's log beside the code for data, whatever its name and folder", async () => {
    const saving = `fs.mkdirSync(__dirname + '/logs'); fs.writeFileSync(__dirname + '/logs/queue.log', '\\0')
      for (const name of ['shop.script', 'shop.log', 'app.log']) fs.writeFileSync(__dirname + '/' + name, 'text')`
    const { settings } = await survey(notesServer(saving, "fs.writeFileSync('notes', url)"))
    expect(settings).toEqual({ data: ['bin/logs/', 'bin/shop.log', 'bin/shop.script'], local: ['bin/app.log'] })
  })

  it('finds the need for `shutdown` behind a log of any name', async () => {
    const files = notesServer(AT_END, "fs.appendFileSync('access.txt', url + '\\n')")
    expect((await survey(files)).settings).toEqual({ shutdown: true })
  })
})
