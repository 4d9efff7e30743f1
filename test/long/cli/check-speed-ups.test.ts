/** The quicker options that `hp-p2p check` proposes for a web server, and those that it must not. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callCli } from '../../helpers/call-cli.ts'
import { check, makeProject, serverOf, startNetwork } from '../../helpers/checked-server.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

const SAMPLE = ['POST / milk', 'GET /']
const FROM_FILE = serverOf('', "if (body) fs.appendFileSync('notes', body + ' '); return load('notes')")
const IN_MEMORY = "let notes = load('notes'); const save = () => fs.writeFileSync('notes', notes)"

const textOf = (project: string) => readFileSync(join(project, 'contract.json'), 'utf8')

async function propose(...project: Parameters<typeof makeProject>) {
  const { ok, speedUps, notes } = await check(await makeProject(...project))
  expect(ok).toBe(true)
  return { options: Object.assign({}, ...speedUps.map(({ options }) => options)), notes: notes.join('\n') }
}

describe('check', { ...skipFor(findTracingLack()), timeout: 900_000 }, () => {
  it('says what quicker options gain and rely on, and writes them, with which a network keeps every write', async () => {
    const project = await makeProject(SAMPLE, FROM_FILE)
    const isPointed = async () =>
      (await callCli(['new', join(await makeTempDir(), 'node'), '--binary', project])).stderr.includes('`hp-p2p check`')
    const before = JSON.parse(textOf(project))
    expect(await isPointed()).toBe(true)
    const { code, stdout } = await callCli(['check', project, '--rounds', '1', '--write'])
    expect(code).toBe(0)
    expect(stdout).toMatch(/"shutdown": false\n +gain: a write took \d+ ms instead of \d+ ms\n.*before it responds/)
    expect(stdout).toMatch(/"keepreader": true\n +gain: the first page after a write took .*\n.*in memory/)
    const adapteroptions = { ...before.adapteroptions, shutdown: false, keepreader: true }
    expect(JSON.parse(textOf(project))).toEqual({ ...before, adapteroptions })
    expect(await isPointed()).toBe(false)

    const { cluster, call } = await startNetwork(project)
    for (const notes of ['tea ', 'tea tea ']) {
      await call('/', { method: 'POST', body: 'tea' })
      expect(await (await call('/')).text()).toBe(notes)
    }
    await cluster.node(0).kill()
    await cluster.startAll()
    expect(await (await call('/', { method: 'POST', body: 'jam' })).text()).toBe('tea tea jam ')
  })

  it.each([
    ['what was added', "if (body) (notes += body + ' '), save(); return notes"],
    ['a value that the sample sets to the same each time', 'if (body) (notes = body), save(); return notes'],
    ['what was removed', "if (body) (notes = '-'), save(); return notes || '- old'"],
    ['a count', "if (body) (notes += '.'), save(); return notes.length + ' ' + require('crypto').randomUUID()"]
  ])('keeps no reader whose memory would miss %s', async (_, handle) => {
    const { options, notes } = await propose(SAMPLE, serverOf(IN_MEMORY, handle), {
      adapteroptions: { shutdown: false }
    })
    expect(options).toEqual({})
    expect(notes).toMatch(/"keepreader" keeps its default, because GET \/ then/)
  })

  it('keeps no reader if no page shows a write', async () => {
    const app = serverOf(IN_MEMORY, "if (body) (notes += body), save(); return 'hi'")
    expect((await propose(SAMPLE, app)).options).toEqual({ shutdown: false })
  })

  it('keeps a reader only across changes of its database, if that is enough', NEEDS_PYTHON, async () => {
    const app = `
import sqlite3, wsgiref.simple_server
db = sqlite3.connect('db.sqlite', isolation_level=None)
db.execute('pragma journal_mode=wal')
db.execute('create table if not exists notes(text)')
def serve(request, start):
    if request['REQUEST_METHOD'] == 'POST':
        db.execute("insert into notes values('milk ')")
    start('200 OK', [])
    return [text.encode() for text, in db.execute('select text from notes')]
wsgiref.simple_server.make_server('127.0.0.1', 3000, serve).serve_forever()`
    const { options } = await propose(SAMPLE, '', { binary: 'python3', binargs: ['bin/app.py'] }, { 'bin/app.py': app })
    expect(options).toEqual({ shutdown: false, keepreader: 'sqlite' })
  })

  it.each([
    ['all', ''],
    ['a part', 'save();']
  ])('keeps no server that saves %s when it is stopped', async (_, atOnce) => {
    const app = serverOf(
      `${IN_MEMORY}; process.on('SIGTERM', () => (save(), process.exit()))`,
      `${atOnce} notes += body + ' '; return notes`
    )
    const { options, notes } = await propose(['POST / milk'], app)
    expect([options, notes]).toEqual([{}, expect.stringContaining('writes notes when it is stopped')])
  })

  it('keeps a server that saves by a timer only with a wait for it', async () => {
    // Its start takes longer than that wait.
    const slow = `${IN_MEMORY}; for (let n = 0; n < 300; n++) require('crypto').pbkdf2Sync('a', 'b', 5000, 32, 'sha512')`
    const app = serverOf(slow, "setTimeout(save, 50); return (notes += body + ' ')")
    const { options } = await propose(['POST / milk'], app)
    expect(options).toEqual({ shutdown: false, linger: expect.toSatisfy((ms) => ms >= 50 && ms <= 300) })
  })

  it('needs a server to stay whose forms depend on a key in its memory', async () => {
    const app = serverOf(
      "const key = 'key=' + require('crypto').randomUUID()",
      `if (line === 'POST /login') return response.setHeader('set-cookie', key), 'welcome'
      if (cookie !== key) return (response.statusCode = 403), 'no'
      return fs.appendFileSync('notes', body + ' '), load('notes')`
    )
    const report = await check(await makeProject(['POST /login', 'POST / milk'], app))
    expect(report).toMatchObject({ ok: false, okWithSettings: true, needs: [{ key: 'shutdown', value: false }] })
  })

  it('writes no setting that throws away what a GET records', async () => {
    const app = serverOf('', "fs.appendFileSync('audit.log', line + '\\n'); return 'file'")
    const project = await makeProject(['GET /file'], app)
    const { notes } = await check(project, '--write')
    expect(notes.join()).toContain('input 1 takes a ledger, because it writes to state/audit.log')
    expect(textOf(project)).not.toMatch(/disposable|local/)
  })

  it('writes nothing for a program that fails, or that has no project', async () => {
    const app = serverOf("let notes = ''", "fs.writeFileSync(__dirname + '/last', body); return (notes += body)")
    const project = await makeProject(['POST / milk'], app)
    const before = textOf(project)
    expect(await check(project, '--write')).toMatchObject({ okWithSettings: false, needs: [{ key: 'data' }] })
    expect(textOf(project)).toBe(before)
    expect((await callCli(['check', 'notes', '--write'])).stderr).toContain('--write needs a project')
  })
})
