import { execFileSync } from 'node:child_process'
import { closeSync, constants, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { parseRequest } from '../../../src/adapters/http/message.ts'
import { varyRequest } from '../../../src/cli/debug/check/adapters/vary-request.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { check, makeProject, serverOf, startNetwork } from '../../helpers/checked-server.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

const SESSIONS = serverOf(
  'const sessions = new Set()',
  `if (line === 'POST /login') {
    const id = 'id=' + require('crypto').randomUUID()
    sessions.add(id)
    response.setHeader('set-cookie', id)
    return ''
  }
  return sessions.has(cookie) ? 'ada' : 'nobody'`
)

describe('check', { ...skipFor(findTracingLack()), timeout: 900_000 }, () => {
  it('passes a server with sessions in memory, which works on a network', async () => {
    const project = await makeProject(['POST /login', 'GET /me'], SESSIONS)
    const visit = async () => {
      const { call } = await startNetwork(project)
      const cookie = (await call('/login', { method: 'POST' })).headers.get('set-cookie') ?? ''
      return await (await call('/me', { headers: { cookie } })).text()
    }
    const { ok, settings } = await check(project)
    expect([ok, settings, await visit()]).toEqual([true, {}, 'ada'])
  })

  it('starts a server that has its settings at most ten times, and says how far it is', async () => {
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
    const project = await makeProject(['POST / milk', 'GET /'], app, {
      sandboxpaths: [folder],
      adapteroptions: { shutdown: false, keepreader: true }
    })
    const { code, stdout, stderr } = await callCli(['check', project, '--json'])
    const counted = readSync(starts, Buffer.alloc(100))
    expect([code, JSON.parse(stdout)]).toMatchObject([0, { ok: true, starts: counted }])
    expect(counted).toBeLessThanOrEqual(10)
    expect(stderr).toMatch(/^\[step 1 of 4, .*^\[step 3 of 4, [^\]]* starts\] comparing two machines$/ms)
  })

  it('reaches a difference that needs many distinct records', async () => {
    // Without the agreed world, random bytes stand in for the order of a Go map.
    const app = serverOf(
      '',
      "fs.writeFileSync(line.slice(6), fs.readdirSync('.').length > 12 ? require('crypto').randomUUID() : ''); return 'ok'"
    )
    const project = await makeProject(['POST /a'], app, {
      adapteroptions: { timeout: 60, shutdown: false, world: false }
    })
    const { ok, ledgers } = JSON.parse((await callCli(['check', project, '--json'])).stdout)
    expect([ok, ledgers.at(-1).about]).toEqual([false, 'varied inputs, so that the data grows'])
  })

  it.each([
    ['limit of 64 processes', "if (line !== 'POST /a') Array.from({ length: 10 }, startWorker)"],
    ['the server took more than 19 s', 'if (line === FIRST_VARIED) await new Promise(() => {})']
  ])(
    'passes a server that only varied inputs bring to a limit, and leaves out nothing else: %s',
    async (limit, work) => {
      const { target } = parseRequest(Buffer.from(varyRequest(parseRequest(Buffer.from('POST /a')), 0)))
      const app = serverOf(
        `const FIRST_VARIED = 'POST ${target}'
      const startWorker = () => require('child_process').spawn('sleep', ['1000'], { stdio: 'ignore' })`,
        `${work}; return 'ok'`
      )
      const project = await makeProject(['POST /a'], app, { adapteroptions: { shutdown: false, timeout: 19 } })
      const { stdout, stderr } = await callCli(['check', project, '--json'])
      const { ok, notes, ledgers } = JSON.parse(stdout)
      expect([ok, ledgers.at(-1).about]).toEqual([true, 'no input'])
      expect(notes.join()).toMatch(new RegExp(`ended early, at a limit in ledger \\d+ \\(varied inputs.*: ${limit}`))
      expect(stderr).toContain('comparing simulated machine 3 of 3')
    }
  )

  it('takes back `local` for a file that is named like a log, once that has lost its orders', async () => {
    const app = serverOf(
      "const file = __dirname + '/orders.log'",
      "if (body) fs.appendFileSync(file, body + ' '); return load(file)"
    )
    const { settings, okWithSettings, leaks } = await check(await makeProject(['POST / bread', 'GET /'], app))
    expect([settings, okWithSettings, leaks]).toEqual([{ data: ['bin/orders.log'] }, true, []])
  })

  it('says where a file of the home folder belongs, if the server does not start without it', async () => {
    const app = serverOf(`fs.readFileSync(require('os').homedir() + '/.config/app.json')`, '')
    const { code, stdout, stderr } = await callCli(['check', await makeProject(['GET /'], app), '--rounds', '1'])
    expect([code, stdout]).toEqual([1, expect.stringContaining('before it was ready')])
    expect(stdout).not.toContain('hp-p2p logs')
    expect(stderr).toContain('into the project as state/.config/app.json,')
    expect(stderr).toContain('the server does not start')
  })
})
