import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callCli } from '../../helpers/call-cli.ts'
import { check, KEPT, makeProject, serverOf, startNetwork } from '../../helpers/checked-server.ts'
import { NEEDS_PYTHON, needs, skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

/** The verdict with the proposals, and those as one flat object. */
async function find(project: string) {
  const { okWithSettings, needs = [] } = await check(project)
  return [okWithSettings, Object.fromEntries(needs.map(({ key, value }) => [key, value]))]
}

describe('check', { ...skipFor(findTracingLack()), timeout: 900_000 }, () => {
  it('passes a program with data whose code is too large for /tmp', async () => {
    const app = serverOf('', `if (body) fs.writeFileSync(__dirname + '/note', body); return load(__dirname + '/note')`)
    const files = { 'bin/manual.pdf': 'x'.repeat(40_000_000) }
    const project = await makeProject(['PUT / milk', 'PUT / tea'], app, { ...KEPT, data: ['bin/note'] }, files)
    expect(await check(project)).toMatchObject({ ok: true, leaks: [] })
  })

  it('refuses data in memory, which a network loses', async () => {
    const app = serverOf("let notes = ''", 'return (notes += body)')
    const project = await makeProject(['POST / milk;'], app)
    expect(await check(project)).toMatchObject({ okWithSettings: false, settings: {}, leaks: [{ cause: 'memory' }] })
    const { cluster, call } = await startNetwork(project)
    await call('/', { method: 'POST', body: 'milk;' })
    await cluster.node(0).kill()
    await cluster.startAll()
    expect(await (await call('/', { method: 'POST', body: 'tea;' })).text()).toBe('tea;')
  })

  it('passes counters in memory and measured durations, and lists the cache of a read that differs', async () => {
    const app = serverOf(
      'let revision = 0, left = 100',
      `response.setHeader('x-ratelimit-remaining', left--)
      if (line === 'POST /login') return 'welcome'
      if (line === 'GET /probe') return fs.writeFileSync('probe-cache', load('/proc/uptime') + load('/proc/self/stat')) ?? ''
      if (body) fs.writeFileSync('note', body), revision++
      return load('note') + ' revision ' + revision + ' took ' + (100 + process.uptime()).toFixed(0)`
    )
    const report = await check(await makeProject(['POST /login', 'PUT / milk', 'GET /', 'GET /probe'], app, KEPT))
    expect(report).toMatchObject({
      okWithSettings: true,
      needs: [{ key: 'disposable', value: expect.arrayContaining(['state/probe-cache']) }]
    })
    expect(report.notes.join()).toContain('resets when')
  })

  it('finds a late port, data, local files and a timer in one run, as text to paste', async () => {
    const app = serverOf(
      `fs.writeFileSync(__dirname + '/app.pid', String(process.pid))
      const file = __dirname + '/notes.json'
      let notes = load(file)
      require('http').createServer((_, response) => response.end('metrics')).listen(2000)`,
      `fs.appendFileSync(__dirname + '/log/app.log', line)
      fs.writeFileSync(__dirname + '/spool/part', body), fs.rmSync(__dirname + '/spool/part')
      if (body) fs.writeFileSync(file, notes + body)
      return (notes += body)`,
      'setTimeout(() => server.listen(process.env.PORT), 3000)'
    )
    const project = await makeProject(['POST / milk;', 'GET /'], app, KEPT, { 'bin/spool/readme': '' })
    mkdirSync(join(project, 'bin/log'))
    const { code, stdout } = await callCli(['check', project, '--rounds', '1'])
    expect([code, stdout]).toEqual([1, expect.stringContaining('no difference found')])
    expect(JSON.parse(stdout.slice(stdout.indexOf('\n{')))).toEqual({
      data: ['bin/notes.json', 'bin/spool/'],
      adapteroptions: {
        ...KEPT.adapteroptions,
        timeout: 60,
        port: 8000,
        local: ['bin/app.pid', 'bin/log/']
      }
    })
  })

  const formOf = (draw: string) =>
    serverOf(
      '',
      `response.setHeader('content-type', 'text/html')
      if (line === 'GET /form') {
        fs.writeFileSync('token', ${draw})
        return '<form method=post action="/save"><input type="hidden" name="token" value="' + load('token') + '"></form>'
      }
      if (line === 'GET /') return fs.appendFileSync('visits', 'x') ?? 'home'
      if (body !== 'text=hi&token=' + load('token')) response.statusCode = 403
      return 'done'`
    )
  const FORM_SAMPLE = ['GET /', 'GET /form', 'POST /save text=hi']

  it('proposes nothing for a GET whose token a form needs', async () => {
    const project = await makeProject(FORM_SAMPLE, formOf("require('crypto').randomUUID()"), KEPT)
    expect(await find(project)).toEqual([true, {}])
  })

  it('refuses such a GET if its token differs between nodes', async () => {
    const draw = "require('crypto').createHash('md5').update(load('/proc/self/stat')).digest('hex')"
    const report = await check(await makeProject(FORM_SAMPLE, formOf(draw), KEPT))
    expect([report.okWithSettings, report.notes.join()]).toEqual([false, expect.stringContaining('state/token')])
    expect(report.leaks).not.toEqual([])
  })

  it('proposes nothing for a message that is shown once, or a session in memory that ends with a logout', async () => {
    const appOf = (show: string) =>
      serverOf(
        "let text = ''",
        `if (line === 'POST /in') return fs.writeFileSync('seen', ''), response.setHeader('set-cookie', 'a=1'), (text = 'ada'), ''
        if (line === 'POST /out') return fs.writeFileSync('left', ''), (text = '')
        ${show}`
      )
    const once = await makeProject(['POST /in', 'GET /'], appOf("return [text, (text = '')][0]"), KEPT)
    expect(await check(once)).toMatchObject({ ok: true })
    const session = await makeProject(['POST /in', 'GET /', 'POST /out'], appOf('return text'), KEPT)
    expect(await find(session)).toEqual([true, {}])
  })

  it('refuses `keepreader` for a server that caches rows', NEEDS_PYTHON, async () => {
    const app = `
import sqlite3, wsgiref.simple_server
db = sqlite3.connect('db.sqlite', isolation_level=None)
db.execute('create table if not exists notes(text)')
count = lambda: db.execute('select count(*) from notes').fetchone()[0]
cached = count()
def serve(request, start):
    global cached
    if request['REQUEST_METHOD'] == 'POST':
        db.execute("insert into notes values('')")
        cached = count()
    start('200 OK', [])
    return [b'%d' % cached]
wsgiref.simple_server.make_server('127.0.0.1', 3000, serve).serve_forever()`
    const python = {
      binary: 'python3',
      binargs: ['bin/app.py'],
      adapteroptions: { shutdown: false, keepreader: 'sqlite' }
    }
    const project = await makeProject(['POST / a', 'GET /'], '', python, { 'bin/app.py': app })
    expect(await find(project)).toEqual([true, { keepreader: false }])
  })

  const HIDDEN = '/etc/shells'
  const WITH_HIDDEN = needs(HIDDEN, existsSync(HIDDEN))

  it('tries a hidden file, a longer timeout and a local log', WITH_HIDDEN, async () => {
    const app = serverOf(
      'let isWarm = false',
      `fs.readFileSync('${HIDDEN}')
      if (!isWarm) await new Promise((done) => setTimeout(done, 2500))
      isWarm = true
      fs.appendFileSync('app.log', load('/proc/self/stat') + load('/proc/self/mountinfo'))
      return fs.appendFileSync('notes', body) ?? 'saved'`
    )
    const project = await makeProject(['POST / a'], app, { adapteroptions: { timeout: 2 } })
    expect(await find(project)).toEqual([true, { sandboxpaths: [HIDDEN], timeout: 19, local: ['state/app.log'] }])
  })
})
