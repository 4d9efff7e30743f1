/** What an adapted program's writes go through: its data's places, late writes, failures, starts and write-ahead logs. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { AdaptedCommand } from '../../../src/adapters/options.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { profileProgram, proposePlaces } from '../../../src/cli/debug/check/adapters/profile.ts'
import { adaptedCommandOf } from '../../../src/cli/debug/check/lab.ts'
import { brief, openAdapted, prepareAdapted } from '../../helpers/adapted.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'

const NEEDS_SANDBOX = skipFor(await findSandboxLack())

/** Each body is a script, whose value is the response. `later` runs a function once the response is out. */
const SCRIPTED = `
const fs = require('fs')
let served = 0
require('http').createServer(async (request, response) => {
  let body = ''
  for await (const chunk of request) body += chunk
  const later = (work) => void response.on('close', work)
  served++
  response.end(String(await eval(body || decodeURIComponent(request.url.slice(1)))))
}).listen(3000)`
const SERVER = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'] }
const STAYING = { ...SERVER, adapteroptions: { shutdown: false } }
const FILES = { 'bin/app.js': SCRIPTED }
const SHELL = { adapter: 'stdio', binary: 'sh' }
const SAVE_AND_EXIT = '{ fs.writeFileSync("saved", "at the end"); process.exit() }'
const post = (script: string): string => `POST /\n\n${script}`
const get = (script: string): string => `GET /${encodeURIComponent(script)}`

describe('data beside the code', () => {
  const json = { ...STAYING, data: ['bin/db.json', 'bin/uploads', 'bin/lib/new.txt'] }
  const files = { ...FILES, 'bin/db.json': 'first', 'bin/uploads/old': 'picture', 'bin/lib/code.js': '' }
  const db = '__dirname + "/db.json"'
  const show = `fs.readFileSync(${db})`

  for (const sandbox of ['off', 'on'])
    it(`is kept in the state with the sandbox ${sandbox}`, sandbox === 'on' ? NEEDS_SANDBOX : {}, async () => {
      const { send, read, fileOf, dir } = await openAdapted(json, files, { sandbox })
      const ask = async (...scripts: string[]) => (await send(scripts.map(post))).answers.map(brief)
      expect(brief(await read(get(show)))).toBe('200 first')
      expect(await ask(show, 'fs.readdirSync(__dirname + "/uploads")')).toEqual(['200 first', '200 old'])
      const save = (text: string) =>
        `fs.writeFileSync(__dirname + "/tmp-7", "${text}"); fs.renameSync(${db}, ${db} + ".bak"); fs.renameSync(__dirname + "/tmp-7", ${db})`
      await ask(save('second'), save('third'), 'fs.writeFileSync(__dirname + "/lib/new.txt", "made")')
      expect(['db.json', 'db.json.bak', 'lib/new.txt'].map(fileOf)).toEqual(['third', 'second', 'made'])
      expect(brief(await read(get(show)))).toBe('200 third')

      // A log that was compacted by a rename stays open.
      await ask(`global.log = fs.openSync(${db} + "~", "w"); fs.renameSync(${db} + "~", ${db})`)
      await ask('fs.writeSync(log, "appended")')
      expect(fileOf('db.json')).toBe('appended')

      await ask(
        'const up = __dirname + "/uploads"; fs.rmSync(up, { recursive: true }); fs.mkdirSync(up); fs.writeFileSync(up + "/new", "")'
      )
      expect(readdirSync(join(dir, 'state/uploads'))).toEqual(['new'])

      const [stray] = await ask(`fs.writeFileSync(${db}, "lost"); fs.writeFileSync(__dirname + "/other", "")`)
      expect(stray).toContain('502 the program wrote bin/other, which contract.json does not name in "data"')
      expect(await ask(show, `fs.rmSync(${db})`)).toEqual(['200 appended', '200 undefined'])
      // A new process, as after a deploy, brings no first content back.
      const { answers } = await send([post(`fs.existsSync(${db})`)], { continues: false })
      expect([answers.map(brief), existsSync(join(dir, 'bin/db.json'))]).toEqual([['200 false'], false])
    })

  it('never replaces what the state has, and brings empty folders along', async () => {
    const project = { 'bin/db': 'built', 'bin/other': 'new', 'state/db': 'live', 'bin/var/cache/.env': '' }
    const { send } = await openAdapted({ ...SHELL, data: ['bin/db', 'bin/other', 'bin/var'] }, project)
    const { answers } = await send(['cd "$HP_BIN"; cat db other; ls -A var var/cache'])
    expect(answers).toEqual(['livenewvar:\ncache\n\nvar/cache:\n'])
  })

  it('keeps its content when it is moved or copied to another folder', async () => {
    const data = ['bin/db', 'bin/old/', 'bin/sub/other']
    const { send } = await openAdapted({ ...SHELL, data }, { 'bin/db': '1', 'bin/sub/other': '' })
    const steps = [
      'mv db old/a; printf 2 > db',
      'cp -a db old/b; ln -s "$OLDPWD/db" old/own',
      'printf 3 > db',
      'mv db sub/other',
      'printf 4 > db',
      'cat old/a old/b sub/other old/own'
    ]
    expect((await send(steps.map((step) => `cd "$HP_BIN"; ${step}`))).answers.at(-1)).toBe('1234')
  })

  const beside = 'fs.writeFileSync(__dirname + "/db.json", ""); fs.writeFileSync(__dirname + "/up/a.png", "")'
  const sample = [`try { ${beside} } catch {}`].map(post)
  const prepare = () => prepareAdapted({ ...SERVER, sample }, { ...FILES, 'bin/up/readme': '' })
  const PROPOSAL = 'put "data": ["bin/db.json","bin/up/"] into contract.json'

  it('is found by a survey', async () => {
    const { binary, binargs, keys: extra, install } = (await prepare()).contract
    const [inputs, signal] = [sample.map((text) => Buffer.from(text)), new AbortController().signal]
    const subject = { binary, binargs, extra: { ...extra, exectimeout: 300_000 }, install }
    const command = adaptedCommandOf(subject) as AdaptedCommand
    const { survey } = await profileProgram(subject, inputs, { workDir: await makeTempDir(), signal })
    const needs = proposePlaces(survey?.beside ?? [], command.options, true)
    expect(needs.map(({ remedy }) => remedy)).toEqual([PROPOSAL])
  })
})

describe('an acknowledged write', () => {
  it('is awaited while the server works, and for a timer that has left no trace', async () => {
    const { send, fileOf } = await openAdapted(SERVER, FILES)
    const work =
      'require("crypto").pbkdf2("a", "b", 200000, 32, "sha512", () => fs.writeFile("slow", "done", () => {}))'
    const { answers } = await send(
      [`fs.writeFileSync("a", ""); later(() => ${work})`, 'fs.readFileSync("slow")'].map(post)
    )
    expect(brief(answers[1] ?? '')).toBe('200 done')
    await send([post('later(() => setTimeout(() => fs.writeFileSync("timed", "kept"), 600))')])
    expect(fileOf('timed')).toBe('kept')
  })

  it('is awaited when a timer saves it beside the code, by a rename', async () => {
    const { send, fileOf } = await openAdapted({ ...SERVER, data: ['bin/db'] }, { ...FILES, 'bin/db': '' })
    const save = 'fs.writeFileSync(__dirname + "/db~", "kept"); fs.renameSync(__dirname + "/db~", __dirname + "/db")'
    await send([post('0')])
    await send([post(`later(() => setTimeout(() => { ${save} }, 300))`)])
    expect(fileOf('db')).toBe('kept')
  })

  it('is awaited from a process that has left the server', NEEDS_SANDBOX, async () => {
    const { send, fileOf } = await openAdapted(STAYING, FILES)
    const script = '(i=0; while [ $i -lt 100000 ]; do i=$((i+1)); done; echo $i > counted) >/dev/null 2>&1 &'
    await send([post(`require("child_process").execSync(${JSON.stringify(script)})`)])
    expect(fileOf('counted')).toBe('100000\n')
  })

  it('is awaited for as long as `linger` says, and saved by a server that `shutdown` stops', async () => {
    const { send, fileOf } = await openAdapted({ ...SERVER, adapteroptions: { linger: 400, shutdown: true } }, FILES)
    const timer = 'setTimeout(() => fs.writeFileSync("timed", "kept"), 200)'
    await send([post(`fs.writeFileSync("a", ""); ${timer}; process.on("SIGTERM", () => ${SAVE_AND_EXIT}); 0`)])
    expect(['timed', 'saved'].map(fileOf)).toEqual(['kept', 'at the end'])
  })

  it('is read, although an earlier read has come while its ledger was running', async () => {
    const { send, read } = await openAdapted(SERVER, FILES)
    // Both reads get the hash of the ledger that writes.
    const isSaved = async () => brief(await read(get('fs.existsSync("saved")'), { lcl: 'ab'.repeat(32) }))
    expect(await isSaved()).toBe('200 false')
    await send([post('fs.writeFileSync("saved", "")')])
    expect(await isSaved()).toBe('200 true')
  })

  it('is told of when it comes too late, and saved when the node renews the program', async () => {
    const { send, fileOf, dir } = await openAdapted(STAYING, FILES)
    const signal = join(dir, 'bin/signal')
    const poll = `setInterval(function () { if (fs.existsSync("../bin/signal")) { fs.writeFileSync("late", ""); clearInterval(this) } }, 20)`
    await send([post(`${poll}; process.on("SIGTERM", () => ${SAVE_AND_EXIT}); 0`)])
    writeFileSync(signal, '')
    while (!existsSync(join(dir, 'state/late'))) await send([post('0')])
    await send([], { minutes: 24 * 60 })
    expect(fileOf('saved')).toBe('at the end')
    const log = readFileSync(join(dir, 'log/contract.stderr.log'), 'utf8')
    expect(log).toContain('Warning: the server wrote late after the ledger of its last request had ended')
    expect(log).toContain('Warning: the server wrote saved when it was stopped')
  })

  it('is awaited before a later request of its ledger is tried on a new server', async () => {
    const { send, fileOf } = await openAdapted({ ...SERVER, adapteroptions: { linger: 400 } }, FILES)
    const timer = 'setTimeout(() => fs.writeFileSync("timed", "kept"), 200); 1'
    const { answers } = await send([timer, 'served > 1 ? process.exit(1) : 2'].map(post))
    expect([answers.map(brief), fileOf('timed')]).toEqual([['200 1', '200 2'], 'kept'])
  })

  it('is told of when it comes too late, also in a ledger with a failed request', async () => {
    const { send, dir } = await openAdapted(STAYING, FILES)
    await send([post('setInterval(() => fs.existsSync("../bin/signal") && fs.writeFileSync("late", ""), 20); 0')])
    writeFileSync(join(dir, 'bin/signal'), '')
    while (!existsSync(join(dir, 'state/late'))) await send([post('0')])
    await send([post('process.exit(1)')])
    expect(readFileSync(join(dir, 'log/contract.stderr.log'), 'utf8')).toContain('Warning: the server wrote late after')
  })

  it('may come from a daemon of a command, unless that command has failed', NEEDS_SANDBOX, async () => {
    const { send } = await openAdapted({ ...SHELL, adapteroptions: { linger: 20_000 } }, {})
    const daemon = (name: string, wait: string) =>
      `(setsid sh -c 'echo; exec >&-; ${wait}; echo > ${name}' 2>/dev/null &) | read line;`
    const failing = `${daemon('left', 'until [ -e kept ]; do sleep 0.02; done')} exit 1`
    const { answers } = await send([failing, daemon('kept', 'sleep 0.2'), 'ls'])
    expect(answers).toEqual(['the program exited with 1', '', 'kept\n'])
  })

  it('may come from a process that a command leaves in the background', async () => {
    const { send } = await openAdapted({ ...SHELL, adapteroptions: { linger: 20_000 } }, {})
    const { answers } = await send(['(sleep 0.2; echo kept > late) >/dev/null 2>&1 &', 'cat late'])
    expect(answers).toEqual(['', 'kept\n'])
  })
})

describe('a failed request', () => {
  const LARGE = 64 * 1024 * 1024

  it('of a command is undone in a large state, and its neighbours run once', async () => {
    const { send, fileOf, dir } = await openAdapted({ ...SHELL, adapteroptions: { stderr: true } }, { 'state/d/b': '' })
    await send([`truncate -s ${LARGE} large`])
    const damage = 'echo lost >> notes; rm -r d; mkdir new; echo x >> large; echo why >&2;'
    const messages = [
      'echo a >> notes',
      `${damage} exit 3`,
      `${damage} kill -9 $$`,
      `${damage} yes`,
      'echo $HP_REQUEST >> notes'
    ]
    expect((await send(messages)).answers).toEqual([
      '',
      'the program exited with 3: why',
      'the program was killed by SIGKILL: why',
      'the program wrote more than 4194304 bytes',
      ''
    ])
    expect(readdirSync(join(dir, 'state'), { recursive: true }).sort()).toEqual([
      '.hp-times',
      'd',
      'd/b',
      'large',
      'notes'
    ])
    expect([fileOf('notes'), fileOf('large').length]).toEqual(['a\n5\n', LARGE])
  })

  it('that has written nothing costs its ledger no second run', async () => {
    const { send, dir } = await openAdapted(SHELL, {})
    // The log is never undone.
    await send(['echo harmless >&2', ...Array<string>(20).fill('exit 1')])
    await send(['echo undone >&2', 'echo x > file; exit 1'])
    const readLog = () => readFileSync(join(dir, 'log/contract.stderr.log'), 'utf8').match(/harmless|undone/g)
    await expect.poll(readLog).toEqual(['harmless', 'undone', 'undone'])
  })

  it('of a server keeps its status, and takes back what the server remembers', async () => {
    const { send, fileOf } = await openAdapted(SERVER, FILES)
    const note = (text: string) => `fs.appendFileSync("notes", "${text}");`
    const scripts = [
      `${note('a')} 1`,
      `${note('x')} process.exit(1)`,
      `${note('x')} "y".repeat(7e6)`,
      `${note('b')} served`
    ]
    const { answers } = await send(scripts.map(post))
    expect(answers.map((answer) => brief(answer).slice(0, 5))).toEqual(['200 1', '502 t', '502 t', '200 2'])
    expect(fileOf('notes')).toBe('ab')
  })

  it('of a server does not hand its random bytes on to the next request', async () => {
    const { send, dir } = await openAdapted(SERVER, FILES)
    const draw = 'require("crypto").randomBytes(16).toString("hex")'
    const { answers } = await send([`console.error("drawn", ${draw}); process.exit(1)`, draw].map(post))
    const drawn = /drawn (\w{32})/.exec(readFileSync(join(dir, 'log/contract.stderr.log'), 'utf8'))?.[1]
    expect([drawn?.length, answers[1]?.includes(drawn ?? '')]).toEqual([32, false])
  })

  it('leaves nothing of a start that fails', async () => {
    const json = { adapter: 'http', binary: 'sh', binargs: ['-c', 'echo > half; exit 3'] }
    const { send, dir } = await openAdapted(json, {})
    const { answers } = await send(['GET /', 'GET /'])
    expect(answers.map(brief)).toEqual(Array(2).fill(expect.stringContaining('503 the server ended with 3')))
    expect(readdirSync(join(dir, 'state')).filter((name) => name !== '.hp-times')).toEqual([])
  })
})

it('the trial of a command fails if that is not installed', async () => {
  const { send, node } = await openAdapted({ adapter: 'stdio', binary: '/usr/bin/no-such-program' }, {})
  expect((await send([])).status).toBe('ok')
  const config = { ...node.config.consensus, wireVersion: WIRE.newest, fallback: '0'.repeat(64) }
  expect((await send([], { config })).status).toBe('failed')
  expect(await node.takePrinted()).toContain('/usr/bin/no-such-program is not installed')
})

const WAL_SERVER = `
import http.server, sqlite3, urllib.parse
db = sqlite3.connect("db", isolation_level=None)
db.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; CREATE TABLE IF NOT EXISTS t(a)")
served = 0
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        global served
        served += 1
        rows = db.execute(urllib.parse.unquote(self.path[1:])).fetchall()
        self.send_response(200); self.end_headers(); self.wfile.write(b"%d %r" % (served, rows))
    do_POST = do_GET
    def log_message(*_): pass
http.server.HTTPServer(("", 3000), Handler).serve_forever()`

describe('a server', () => {
  const json = {
    adapter: 'http',
    adapteroptions: { shutdown: false, keepreader: 'sqlite' },
    binary: 'python3',
    binargs: ['bin/app.py']
  }
  const write = (sql: string) => `POST /${encodeURIComponent(sql)}`
  const count = get('SELECT count(*) FROM t')

  it('keeps a database in WAL mode open, and leaves the same state as one that restarts', NEEDS_PYTHON, async () => {
    const deployed = { ...json, adapteroptions: { shutdown: false, times: true } }
    const kept = await openAdapted(deployed, { 'bin/app.py': WAL_SERVER })
    const cold = await openAdapted(deployed, { 'bin/app.py': WAL_SERVER }, { sandbox: 'off' })
    const steps = ['INSERT INTO t VALUES (zeroblob(99999))', 'DELETE FROM t', 'VACUUM', 'INSERT INTO t VALUES (1), (2)']
    for (const sql of steps) {
      const [one, other] = [await kept.send([write(sql)]), await cold.send([write(sql)], { continues: false })]
      expect(one.stateRoot).toBe(other.stateRoot)
    }
    expect(kept.fileOf('db-wal')).toBe('')
    expect((await kept.send([count])).answers.map(brief)).toEqual([expect.stringMatching(/^200 [45] \[\(2,\)\]/)])
    // An open transaction is in the way, so the server is stopped.
    await kept.send([write('BEGIN'), write('INSERT INTO t VALUES (3)')])
    expect((await kept.send([count])).answers.map(brief)).toEqual(['200 1 [(2,)]'])
  })

  const needs = NEEDS_PYTHON.skip ? NEEDS_PYTHON : NEEDS_SANDBOX
  it.each([
    ['that it has a copy of', 1000],
    ['that is too large for /tmp', 40_000_000]
  ])('for reads follows a database in WAL mode %s', needs, async (_, bytes) => {
    const { send, read } = await openAdapted(json, { 'bin/app.py': WAL_SERVER })
    await send([write(`INSERT INTO t VALUES (zeroblob(${bytes}))`)])
    expect(brief(await read(count))).toBe('200 1 [(1,)]')
    await send([write('INSERT INTO t VALUES (1)')])
    expect(brief(await read(count))).toBe('200 2 [(2,)]')
  })

  it('that writes at every start stays, for writes and for reads of a large state', NEEDS_SANDBOX, async () => {
    const files = { 'bin/app.js': `${SCRIPTED}; fs.appendFileSync('starts', 'x')` }
    const { send, read, fileOf } = await openAdapted(STAYING, files)
    const ask = async (script: string) => (await send([post(script)])).answers.map(brief)
    await ask('fs.mkdirSync("up"); fs.writeFileSync("up/film", ""); fs.truncateSync("up/film", 1e8)')
    expect([await ask('fs.writeFileSync("a", ""); served'), fileOf('starts')]).toEqual([['200 2'], 'x'])
    expect(brief(await read(get('[served, fs.statSync("up/film").size]')))).toBe('200 1,100000000')
    await send([])
    expect(brief(await read(get('served')))).toBe('200 2')
  })
})
