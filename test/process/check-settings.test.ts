// Slow: each check starts a web server several times.
import { execFileSync } from 'node:child_process'
import { closeSync, constants, existsSync, mkdirSync, openSync, readFileSync, readSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { SettingsReport } from '../../src/debug/check/find-settings.js'
import { prepareAdapted } from '../helpers/adapted.js'
import { callCli } from '../helpers/call-cli.js'
import { Cluster, makeTempDir } from '../helpers/cluster.js'
import { ONLY_LONG } from '../helpers/long.js'
import { NEEDS_PYTHON, skipFor } from '../helpers/needs.js'
import { findTracingLack } from '../helpers/tracing-lack.js'
import type { Tree } from '../helpers/trees.js'

/** A server whose `handle` gets the method with the target, the body and the cookie, and returns the response's body. */
const serverOf = (start: string, handle: string, listen = 'server.listen(3000)') => `
const fs = require('fs')
const load = (path) => (fs.existsSync(path) ? fs.readFileSync(path, 'utf8') : '')
${start}
const server = require('http').createServer(async (request, response) => {
  let body = ''
  for await (const chunk of request) body += chunk
  const line = request.method + ' ' + request.url
  const { cookie } = request.headers
  try {
    response.end(String(await (async () => { ${handle} })()))
  } catch (error) {
    response.statusCode = 500
    response.end(error.message)
  }
})
${listen}`

async function makeProject(sample: string[], app: string, json: object = {}, files: Tree = {}): Promise<string> {
  const keys = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], sample, ...json }
  return (await prepareAdapted(keys, { 'bin/app.js': app, ...files })).project
}

async function check(project: string): Promise<SettingsReport> {
  const { code, stdout } = await callCli(['check', project, '--rounds', '1', '--json'])
  const report = JSON.parse(stdout) as SettingsReport
  expect(code).toBe(report.ok ? 0 : 1)
  return report
}

/** The verdict with the proposals, and those as one flat object. */
async function find(project: string) {
  const { okWithSettings, needs = [] } = await check(project)
  return [okWithSettings, Object.fromEntries(needs.map(({ key, value }) => [key, value]))]
}

function paste(project: string, settings: object): void {
  const path = join(project, 'contract.json')
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), ...settings }))
}

async function startNetwork(project: string) {
  const config = { binsettings: ['adapter=http', 'resident=true'], exectimeout: 300_000 }
  const cluster = await Cluster.start({ contract: project, nodes: 1, config })
  const call = (path: string, init: RequestInit = {}) =>
    fetch(cluster.node(0).userUrl.replace('ws', 'http') + path, init)
  return { cluster, call }
}

const SESSIONS = serverOf(
  'const sessions = new Set()',
  `if (line === 'POST /login') {
    const id = 'id=' + require('crypto').randomUUID()
    sessions.add(id)
    response.setHeader('set-cookie', id)
    response.setHeader('content-type', 'text/html')
    return '<link href="/static/a.css"><img src="/me.png">'
  }
  if (line === 'GET /static/a.css') return 'p {}'
  return sessions.has(cookie) ? 'ada' : 'nobody'`
)
const NO_WAIT = { adapteroptions: { linger: 0 } }

describe('check', { ...skipFor(findTracingLack()), timeout: 900_000 }, () => {
  it('refuses a server that logs users out on a network, and proposes the settings with which it works there', async () => {
    const project = await makeProject(['POST /login', 'GET /me'], SESSIONS, NO_WAIT)
    const visit = async () => {
      const { call } = await startNetwork(project)
      const cookie = (await call('/login', { method: 'POST' })).headers.get('set-cookie') ?? ''
      return await (await call('/me', { headers: { cookie } })).text()
    }
    const { ok, okWithSettings, settings } = await check(project)
    expect([ok, await visit()]).toEqual([false, 'nobody'])
    expect(settings).toEqual({ adapteroptions: { timeout: 60, linger: 0, writes: ['/*', '!/static/*.css'] } })
    paste(project, settings)
    expect([okWithSettings, await visit()]).toEqual([true, 'ada'])
  })

  it('starts a server that needs no setting at most eight times, and says how far it is', async () => {
    // A pipe is the one thing outside that the sandbox lets a server write to.
    const folder = await makeTempDir()
    const pipe = join(folder, 'starts')
    execFileSync('mkfifo', [pipe])
    const starts = openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK)
    onTestFinished(() => closeSync(starts))
    const app = serverOf(
      `fs.writeSync(fs.openSync('${pipe}', fs.constants.O_WRONLY), '.')`,
      `if (body) fs.appendFileSync('notes', body + ' at ' + Date.now() + ' ')
      return load('notes') + ' nonce ' + require('crypto').randomUUID() + ' took ' + process.uptime().toFixed(0)`
    )
    const project = await makeProject(['POST / milk', 'GET /'], app, { sandboxpaths: [folder] })
    const { code, stdout, stderr } = await callCli(['check', project, '--json'])
    const counted = readSync(starts, Buffer.alloc(100))
    expect([code, JSON.parse(stdout)]).toMatchObject([0, { ok: true, starts: counted }])
    expect(counted).toBeLessThanOrEqual(8)
    expect(stderr).toMatch(/^\[step 1 of 4, .*^\[step 3 of 4, [^\]]* starts\] comparing two machines$/ms)
  })

  it('passes a program with data whose code is too large for /tmp', ONLY_LONG, async () => {
    const app = serverOf('', `if (body) fs.writeFileSync(__dirname + '/note', body); return load(__dirname + '/note')`)
    const files = { 'bin/manual.pdf': 'x'.repeat(40_000_000) }
    const project = await makeProject(['PUT / milk', 'PUT / tea'], app, { ...NO_WAIT, data: ['bin/note'] }, files)
    expect(await check(project)).toMatchObject({ ok: true, leaks: [] })
  })

  it('refuses data in memory, which a network loses', ONLY_LONG, async () => {
    const app = serverOf("let notes = ''", 'return (notes += body)')
    const project = await makeProject(['POST / milk;'], app, NO_WAIT)
    expect(await check(project)).toMatchObject({ okWithSettings: false, settings: {}, leaks: [{ cause: 'memory' }] })
    const { cluster, call } = await startNetwork(project)
    await call('/', { method: 'POST', body: 'milk;' })
    await cluster.node(0).kill()
    await cluster.startAll()
    expect(await (await call('/', { method: 'POST', body: 'tea;' })).text()).toBe('tea;')
  })

  it('passes counters in memory, measured durations, and a read that writes random bytes', ONLY_LONG, async () => {
    const app = serverOf(
      'let revision = 0, left = 100',
      `response.setHeader('x-ratelimit-remaining', left--)
      if (line === 'POST /login') return 'welcome'
      if (line === 'GET /probe') return fs.writeFileSync('probe', load('/proc/uptime') + load('/proc/self/stat')) ?? ''
      if (body) fs.writeFileSync('note', body), revision++
      return load('note') + ' revision ' + revision + ' took ' + process.uptime().toFixed(0)`
    )
    const report = await check(await makeProject(['POST /login', 'PUT / milk', 'GET /', 'GET /probe'], app, NO_WAIT))
    expect(report).toMatchObject({ ok: true, settings: {} })
    expect(report.notes.join()).toContain('begins anew')
  })

  it('finds a late port, data, local files and a timer in one run, as text to paste', ONLY_LONG, async () => {
    const app = serverOf(
      `fs.writeFileSync(__dirname + '/app.pid', String(process.pid))
      const file = __dirname + '/notes.json'
      let notes = load(file)
      require('http').createServer((_, response) => response.end('metrics')).listen(2000)`,
      `fs.appendFileSync(__dirname + '/log/app.log', line)
      fs.writeFileSync(__dirname + '/spool/part', body), fs.rmSync(__dirname + '/spool/part')
      if (body) setTimeout(() => fs.writeFileSync(file, notes), 200)
      return (notes += body)`,
      'setTimeout(() => server.listen(process.env.PORT), 3000)'
    )
    const project = await makeProject(['POST / milk;', 'GET /'], app, {}, { 'bin/spool/readme': '' })
    mkdirSync(join(project, 'bin/log'))
    const { code, stdout } = await callCli(['check', project, '--rounds', '1'])
    expect([code, stdout]).toEqual([1, expect.stringContaining('no difference found')])
    expect(JSON.parse(stdout.slice(stdout.indexOf('\n{')))).toEqual({
      data: ['bin/notes.json', 'bin/spool/'],
      adapteroptions: { timeout: 60, port: 8000, local: ['bin/app.pid', 'bin/log/'], linger: expect.any(Number) }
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

  it('proposes nothing for a GET whose token a form needs', ONLY_LONG, async () => {
    const project = await makeProject(FORM_SAMPLE, formOf("require('crypto').randomUUID()"), NO_WAIT)
    expect(await find(project)).toEqual([true, {}])
  })

  it('refuses such a GET if its token differs between nodes', ONLY_LONG, async () => {
    const draw = "require('crypto').createHash('md5').update(load('/proc/self/stat')).digest('hex')"
    const report = await check(await makeProject(FORM_SAMPLE, formOf(draw), NO_WAIT))
    expect(report).toMatchObject({ okWithSettings: false, needs: [{ value: ['/form'] }] })
    expect(report.leaks).not.toEqual([])
  })

  it('tells a message that is shown once from a session in memory that ends with a logout', ONLY_LONG, async () => {
    const appOf = (show: string) =>
      serverOf(
        "let text = ''",
        `if (line === 'POST /in') return fs.writeFileSync('seen', ''), response.setHeader('set-cookie', 'a=1'), (text = 'ada'), ''
        if (line === 'POST /out') return fs.writeFileSync('left', ''), (text = '')
        ${show}`
      )
    const once = await makeProject(['POST /in', 'GET /'], appOf("return [text, (text = '')][0]"), NO_WAIT)
    expect(await check(once)).toMatchObject({ ok: true, notes: [expect.stringContaining('input 2 differs')] })
    const session = await makeProject(['POST /in', 'GET /', 'POST /out'], appOf('return text'), NO_WAIT)
    expect(await find(session)).toEqual([true, { writes: ['/*'] }])
  })

  it('proposes restarts for a server that caches rows', ONLY_LONG.skip ? ONLY_LONG : NEEDS_PYTHON, async () => {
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
    const python = { binary: 'python3', binargs: ['bin/app.py'] }
    const project = await makeProject(['POST / a', 'GET /'], '', python, { 'bin/app.py': app })
    expect(await find(project)).toEqual([true, { restart: true }])
  })

  it('says where a file of the home folder belongs, if the server does not start without it', async () => {
    const app = serverOf(`fs.readFileSync(require('os').homedir() + '/.config/app.json')`, '')
    const { code, stdout, stderr } = await callCli(['check', await makeProject(['GET /'], app), '--rounds', '1'])
    expect([code, stdout]).toEqual([1, expect.stringContaining('before it was ready')])
    expect(stdout).not.toContain('hp-p2p logs')
    expect(stderr).toContain('into the project as state/.config/app.json,')
    expect(stderr).toContain('the server does not start')
  })

  const HIDDEN = '/etc/shells'
  const WITH_HIDDEN = existsSync(HIDDEN) ? ONLY_LONG : skipFor(`${HIDDEN} is missing`)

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
