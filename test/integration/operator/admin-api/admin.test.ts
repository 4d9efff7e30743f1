import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { mkdir, mkdtemp, readdir, rename, rm, stat, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { acquireNodeLock, readNodePid } from '../../../../src/base/system/directory-lock.ts'
import type { Send } from '../../../../src/base/util/send.ts'
import {
  AdminError,
  type AdminServer,
  type AdminServerOptions,
  adminPost,
  adminQuery,
  adminRequest,
  adminStreamFile,
  createAdminServer
} from '../../../../src/operator/admin-api/index.ts'
import { QUERY_SECONDS } from '../../../../src/operator/admin-api/query.ts'
import { throughLink } from '../../../../src/operator/admin-api/socket-path.ts'
import { CONFIG, createFakeSource, HASH, STATUS, TIP, UNL } from '../../../unit/operator/admin-api/fake-source.ts'

// Processes are started here, which takes its time on a busy machine.
vi.setConfig({ testTimeout: 60_000 })

/** However it ends: a cut may also show as an error, at which `once` would reject. */
function whenClosed(socket: Socket): Promise<void> {
  socket.on('error', () => {})
  return new Promise((resolve) => socket.once('close', () => resolve()))
}

const log = pino({ level: 'silent' })
let base: string
let dir: string
const servers: AdminServer[] = []

beforeEach(async () => {
  base = await mkdtemp(join(tmpdir(), 'hp-admin-'))
  dir = base
})

afterEach(async () => {
  for (const server of servers.splice(0)) await server.stop()
  await rm(base, { recursive: true, force: true })
})

async function start(options: Partial<AdminServerOptions> = {}): Promise<AdminServer> {
  const server = await createAdminServer({ dir, source: createFakeSource(), log, ...options })
  servers.push(server)
  return server
}

it('cuts a client that asks and does not read the answer', async () => {
  // More than the system holds for it.
  const status = { ...STATUS, address: 'x'.repeat(16 * 1024 * 1024) }
  const { path } = await start({ source: createFakeSource({ status: () => status }), idleMs: 100 })
  const client = connect(path)
  client.pause()
  client.write('GET /v1/status HTTP/1.1\r\nhost: x\r\n\r\n')
  // Who reads nothing sees the end of the connection when writing.
  const writing = setInterval(() => client.write('\r\n'), 1000)
  const [error] = await once(client, 'error').catch((error) => [error])
  clearInterval(writing)
  expect(error).toMatchObject({ syscall: 'write' })
})

it.each(['/v1/backup', '/v1/export'] as const)(
  'waits longer for the reader of %s than for that of a query',
  async (path) => {
    const { most } = QUERY_SECONDS
    QUERY_SECONDS.most = 0
    onTestFinished(() => void Object.assign(QUERY_SECONDS, { most }))
    // More than the system holds for a reader.
    const file = Buffer.alloc(16 * 1024 * 1024, 7)
    const streamed = (_: unknown, send: Send) => send(file).then(() => ({}) as never)
    const queries = new EventEmitter()
    async function* query(_: unknown, signal: AbortSignal) {
      await once(signal, 'abort')
      queries.emit('cut')
      yield Buffer.alloc(0)
    }
    await start({ source: createFakeSource({ streamBackup: streamed, streamExport: streamed, query }), idleMs: 1000 })

    const pieces: Buffer[] = []
    const readAfterPause: Send = async (piece) => {
      if (pieces.push(piece) > 1) return
      // Node.js renews a timeout once if a write has made progress, so the pause lasts for several.
      for (let count = 0; count < 3; count++) {
        const asking = adminQuery(dir, { sql: 'select 1' }, {} as never)
        await Promise.all([once(queries, 'cut'), expect(asking).rejects.toThrow()])
      }
    }
    await adminStreamFile(dir, path, {}, readAfterPause, { timeoutMs: 60_000 })
    expect(Buffer.concat(pieces).equals(file)).toBe(true)
  }
)

it('drops a client that sends requests without waiting for the answers', async () => {
  const status = vi.fn(() => STATUS)
  const client = connect((await start({ source: createFakeSource({ status }), idleMs: 100 })).path).resume()
  client.write('GET /v1/status HTTP/1.1\r\nhost: x\r\n\r\n'.repeat(1000))
  await whenClosed(client)
  expect(status).toHaveBeenCalledOnce()
})

interface RawOptions {
  method?: string
  headers?: Record<string, string>
}

function rawRequest(socketPath: string, path: string, options: RawOptions = {}): Promise<number> {
  return new Promise((resolve, reject) => {
    const call = request({ socketPath, path, agent: false, ...options }, (response) => {
      response.resume()
      response.on('end', () => resolve(response.statusCode ?? 0))
    })
    call.on('error', reject)
    call.end()
  })
}

describe('the admin API', () => {
  it('answers on a socket that only its owner can use', async () => {
    const server = await start()
    expect((await stat(server.path)).mode & 0o777).toBe(0o600)
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
    expect((await adminRequest(dir, '/v1/id')).networkId).toBe(HASH)
    expect(await adminRequest(dir, '/v1/peers')).toEqual([])
  })

  it('shows ledgers by number, hash and "latest"', async () => {
    await start()
    expect((await adminRequest(dir, '/v1/ledgers/3')).seq).toBe(3)
    expect((await adminRequest(dir, '/v1/ledgers/latest')).seq).toBe(TIP)
    expect((await adminRequest(dir, `/v1/ledgers/${HASH.toUpperCase()}`)).seq).toBe(TIP)
    expect((await adminRequest(dir, '/v1/ledgers')).map((row) => row.seq)).toHaveLength(20)
    expect((await adminRequest(dir, '/v1/ledgers?count=5')).map((row) => row.seq)).toEqual([26, 27, 28, 29, 30])
    expect((await adminRequest(dir, '/v1/ledgers?from=0&count=2')).map((row) => row.seq)).toEqual([0, 1])
    await expect(adminRequest(dir, '/v1/ledgers/31')).rejects.toMatchObject({ code: 'not-found' })
  })

  it.each(['/v1/ledgers/x', '/v1/ledgers/-1', '/v1/ledgers?count=1001', '/v1/ledgers?from=a', '/v1/ledgers?count=0'])(
    'refuses %s in words',
    async (path) => {
      await start()
      await expect(adminRequest(dir, path as '/v1/ledgers/x')).rejects.toMatchObject({ code: 'bad-request' })
    }
  )

  it('knows no other path, method or web page', async () => {
    const { path } = await start()
    expect(await rawRequest(path, '/')).toBe(404)
    expect(await rawRequest(path, '/v1/ledgers/1/2')).toBe(404)
    expect(await rawRequest(path, '/v1/status', { method: 'PUT' })).toBe(405)
    expect(await rawRequest(path, '/v1/status', { method: 'POST' })).toBe(400)
    expect(await rawRequest(path, '/v1/wishes')).toBe(400)
    expect(await rawRequest(path, '/v1/status', { headers: { origin: 'http://evil.example' } })).toBe(403)
    expect(await rawRequest(path, `/${'x'.repeat(2000)}`)).toBe(414)
    expect(await rawRequest(path, `/${'x'.repeat(20_000)}`)).toBe(431)
    expect(await rawRequest(path, '/v1/status')).toBe(200)
  })

  it('refuses a path that is no path of a URL as a mistake of the caller', async () => {
    const { path } = await start()
    expect(await rawRequest(path, '//')).toBe(400)
    expect(await rawRequest(path, 'http://[')).toBe(400)
  })

  it('cuts what is no HTTP and goes on', async () => {
    const { path } = await start()
    const socket = connect(path)
    const closed = whenClosed(socket)
    socket.resume()
    socket.write(Buffer.alloc(100_000, 0xff))
    await closed
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
  })

  it('keeps a failure of the node to itself and its log', async () => {
    const ledger = async () => {
      throw new Error('a secret detail')
    }
    await start({ source: createFakeSource({ ledger }) })
    const error = await adminRequest(dir, '/v1/ledgers/1').catch((reason: Error) => reason)
    expect(error).toMatchObject({ code: 'failed' })
    expect((error as Error).message).not.toContain('secret')
  })

  it('gives up on a node that does not answer', async () => {
    await start({ source: createFakeSource({ ledger: () => new Promise(() => {}) }) })
    await expect(adminRequest(dir, '/v1/ledgers/1', { timeoutMs: 50 })).rejects.toMatchObject({ code: 'timeout' })
  })

  it('verifies once for all who ask at a time', async () => {
    let calls = 0
    let finish: () => void = () => {}
    const gate = new Promise<void>((resolve) => {
      finish = resolve
    })
    const verify = async () => {
      calls++
      await gate
      return { ok: true, firstSeq: 1, checked: 7, milestones: 0, problem: null }
    }
    await start({ source: createFakeSource({ verify }) })
    const both = Promise.all([adminRequest(dir, '/v1/verify'), adminRequest(dir, '/v1/verify')])
    await expect.poll(() => calls).toBe(1)
    await adminRequest(dir, '/v1/status')
    finish()
    expect((await both).map((result) => result.checked)).toEqual([7, 7])
    expect(calls).toBe(1)
  })

  it('tells the progress of a verification while it runs', async () => {
    let finish = (): void => {}
    const source = createFakeSource({
      verify: (onProgress) =>
        new Promise((resolve) => {
          onProgress(3, 7)
          finish = () => resolve({ ok: true, firstSeq: 1, checked: 7, milestones: 0, problem: null })
        })
    })
    await start({ source })
    const verifying = adminRequest(dir, '/v1/verify')
    await expect.poll(() => adminRequest(dir, '/v1/verify/progress')).toEqual({ seq: 3, lastSeq: 7 })
    finish()
    await verifying
    expect(await adminRequest(dir, '/v1/verify/progress')).toEqual({ seq: null, lastSeq: null })
  })

  it('says that a node without verify has none', async () => {
    await start()
    await expect(adminRequest(dir, '/v1/verify')).rejects.toMatchObject({ code: 'not-found' })
  })

  it('stops while a request waits, removes its socket, and may be stopped twice', async () => {
    const server = await start({ source: createFakeSource({ ledger: () => new Promise(() => {}) }) })
    const waiting = adminRequest(dir, '/v1/ledgers/1').catch((error: Error) => error)
    await adminRequest(dir, '/v1/status')
    await Promise.all([server.stop(), server.stop()])
    expect(await waiting).toMatchObject({ name: 'AdminError' })
    expect(await readdir(join(dir, 'hist'))).toEqual(['node.pid'])
    await expect(adminRequest(dir, '/v1/status')).rejects.toMatchObject({ code: 'not-reachable' })
  })
})

const APPROVAL = { wish: { kind: 'set', name: 'threshold', value: 80 } } as const

interface Posted {
  body?: string
  headers?: Record<string, string>
  path?: string
}

/** The status of the answer and the error in it. */
function post(socketPath: string, { body = JSON.stringify(APPROVAL), headers = {}, path = '/v1/wishes' }: Posted) {
  return new Promise<{ status: number; message: string }>((resolve, reject) => {
    const type = { 'content-type': 'application/json' }
    const call = request({ socketPath, path, agent: false, method: 'POST', headers: { ...type, ...headers } })
    call.on('response', (response) => {
      let text = ''
      response.on('data', (chunk: Buffer) => {
        text += chunk.toString()
      })
      response.on('end', () => {
        const { error } = JSON.parse(text) as { error?: { message: string } }
        resolve({ status: response.statusCode ?? 0, message: error?.message ?? '' })
      })
    })
    // An answer may come before all of a long body is sent.
    call.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EPIPE' && error.code !== 'ECONNRESET') reject(error)
    })
    call.end(body)
  })
}

describe('operations', () => {
  it('are handed to the node, and its answer comes back', async () => {
    const asked: unknown[] = []
    const note =
      <T>(answer: T) =>
      (...args: unknown[]): T => {
        asked.push(args)
        return answer
      }
    await start({
      source: createFakeSource({
        approve: note(Promise.resolve({ outcome: 'pending' as const, change: null, notes: [] })),
        connectPeer: note(Promise.resolve({ publicKey: HASH })),
        banPeer: note({ publicKey: HASH, untilMs: 7 }),
        unbanPeer: note({ publicKey: HASH, wasBanned: false }),
        ping: note(Promise.resolve({ publicKey: HASH, roundTripsMs: [null], error: 'no answer' }))
      })
    })
    const add = { wish: { kind: 'add-validator', key: HASH.toUpperCase() }, force: true } as const
    expect(await adminPost(dir, '/v1/wishes', add)).toMatchObject({ outcome: 'pending' })
    expect(await adminPost(dir, '/v1/peers/connect', { address: '/ip4/1.2.3.4' })).toEqual({ publicKey: HASH })
    expect(await adminPost(dir, '/v1/peers/ban', { peer: 'abc', seconds: 5 })).toMatchObject({ untilMs: 7 })
    expect(await adminPost(dir, '/v1/peers/unban', { peer: 'abc' })).toMatchObject({ wasBanned: false })
    expect(await adminPost(dir, '/v1/ping', { peer: 'abc' })).toMatchObject({ roundTripsMs: [null] })
    await expect(adminPost(dir, '/v1/ping', {} as never)).rejects.toThrow('peer: this field is missing')
    const misspelt = { peer: 'abc', cuont: 1 }
    await expect(adminPost(dir, '/v1/ping', misspelt)).rejects.toThrow('cuont: there is no such field')
    expect(asked).toEqual([
      [{ wish: { kind: 'add-validator', key: HASH }, force: true }],
      ['/ip4/1.2.3.4'],
      [{ peer: 'abc', seconds: 5 }],
      ['abc'],
      ['abc', 1]
    ])
  })

  it('that the node refuses come back with its words', async () => {
    const approve = async () => {
      throw new AdminError('refused', 'not while it rains')
    }
    const { path } = await start({ source: createFakeSource({ approve }) })
    await expect(adminPost(dir, '/v1/wishes', APPROVAL)).rejects.toMatchObject({
      code: 'refused',
      message: 'not while it rains'
    })
    expect((await post(path, {})).status).toBe(409)
  })

  it.each<[string, Posted, number, RegExp]>([
    ['another type', { headers: { 'content-type': 'text/plain' } }, 400, /content type application\/json/],
    ['no type', { headers: { 'content-type': '' } }, 400, /content type/],
    ['a web page', { headers: { origin: 'http://evil.example' } }, 403, /not for web pages/],
    ['no JSON', { body: '{' }, 400, /is not JSON/],
    ['an empty body', { body: '' }, 400, /is not JSON/],
    ['a number', { body: '7' }, 400, /the request: /],
    ['a long body', { body: ' '.repeat(1_000_000) }, 400, /longer than 16384 bytes/],
    ['a strange key', { body: '{"wish":{"kind":"add-validator","key":"ab"}}' }, 400, /wish\.key: must be a public key/],
    ['a strange kind', { body: '{"wish":{"kind":"add-friend","key":"ab"}}' }, 400, /wish\.kind/],
    ['a strange name', { body: '{"wish":{"kind":"set","name":"unl","value":1}}' }, 400, /wish\.name/],
    ['a strange number', { body: '{"wish":{"kind":"set","name":"threshold","value":1.5}}' }, 400, /wish\.value/],
    ['more than is known', { body: `{"wish":${JSON.stringify(APPROVAL.wish)},"fast":true}` }, 400, /fast/],
    ['a short path', { path: '/v1/backup', body: '{"path":"here"}' }, 400, /path: must be an absolute path/],
    ['a ban for ever', { path: '/v1/peers/ban', body: '{"peer":"a","seconds":1e12}' }, 400, /seconds/],
    ['many pings', { path: '/v1/ping', body: '{"peer":"a","count":101}' }, 400, /count/],
    ['what is only read', { path: '/v1/status' }, 404, /no operation at this path/]
  ])('are refused in words: %s', async (_, posted, status, words) => {
    let approvals = 0
    const approve = async () => {
      approvals++
      return { outcome: 'pending' as const, change: null, notes: [] }
    }
    const { path } = await start({ source: createFakeSource({ approve }) })
    const answer = await post(path, posted)
    expect(answer.message).toMatch(words)
    expect(answer.status).toBe(status)
    expect(approvals).toBe(0)
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
  })

  it('a long one ends when the client has disconnected', async () => {
    let signal: AbortSignal | null = null
    const ended = new Promise<unknown>((resolve) => {
      const backup = (_: unknown, asking: AbortSignal): Promise<never> => {
        signal = asking
        return new Promise((_, reject) => {
          asking.addEventListener('abort', () => reject(asking.reason))
          asking.addEventListener('abort', () => resolve(asking.reason))
        })
      }
      void start({ source: createFakeSource({ backup }) }).then(({ path }) => {
        const body = '{"path":"/file"}'
        const headers = { 'content-type': 'application/json', 'content-length': body.length }
        const call = request({ socketPath: path, path: '/v1/backup', method: 'POST', agent: false, headers })
        call.on('error', () => {})
        call.end(body)
        void vi.waitFor(() => expect(signal).not.toBeNull(), { timeout: 30_000 }).then(() => call.destroy())
      })
    })
    expect(await ended).toMatchObject({ code: 'refused', message: expect.stringMatching(/has disconnected/) })
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
  })

  it('a body that is cut harms nobody', async () => {
    const { path } = await start()
    const socket = connect(path)
    const closed = whenClosed(socket)
    socket.resume()
    socket.write('POST /v1/wishes HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\ncontent-length: 99\r\n\r\n{')
    socket.end()
    await closed
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
  })

  it('shows the UNL, the config, the state and what the doctor finds', async () => {
    await start()
    expect(await adminRequest(dir, '/v1/unl')).toEqual(UNL)
    expect(await adminRequest(dir, '/v1/config')).toEqual(CONFIG)
    expect(await adminRequest(dir, '/v1/state')).toMatchObject({ root: HASH, files: 2 })
    expect(await adminRequest(dir, '/v1/doctor')).toMatchObject({ running: true })
  })
})

describe('a directory without a node', () => {
  it.each(['nothing', 'no hist', 'a file', 'a dead socket'])('is not reachable: %s', async (what) => {
    const socket = join(dir, 'hist', 'admin.sock')
    if (what === 'a file' || what === 'a dead socket') await mkdir(join(dir, 'hist'))
    if (what === 'a file') await writeFile(socket, '')
    if (what === 'a dead socket') await leaveDeadSocket(socket)
    const target = what === 'nothing' ? join(dir, 'none') : dir
    const error = await adminRequest(target, '/v1/status').catch((reason: Error) => reason)
    expect(error).toMatchObject({ code: 'not-reachable' })
    expect((error as Error).message).toMatch(/^no node runs on .*: start it with `hp-p2p run`$/)
  })
})

/** A bound socket whose process was killed before it could remove it. */
async function leaveDeadSocket(path: string): Promise<void> {
  const script = `require('node:net').createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, 'SIGKILL'))`
  const child = spawn(process.execPath, ['-e', script])
  await once(child, 'exit')
  expect((await stat(path)).isSocket()).toBe(true)
}

it('a node that is starting, or stopping, is not taken for none', async () => {
  const lock = await acquireNodeLock(dir)
  await expect(adminRequest(dir, '/v1/status')).rejects.toMatchObject({
    code: 'not-reachable',
    message: `the node on ${dir} (process ${process.pid}) does not answer: it is starting or stopping, try again soon`
  })
  await lock.release()
  await expect(adminRequest(dir, '/v1/status')).rejects.toThrow('no node runs on')
})

it('a killed node whose process id another process has now does not run', async () => {
  await mkdir(join(dir, 'hist'))
  await writeFile(join(dir, 'hist', 'node.pid'), `${process.pid}\n`)
  await expect(adminRequest(dir, '/v1/status')).rejects.toThrow('no node runs on')
})

describe('one node for a directory', () => {
  it('refuses the second one with the process id of the first', async () => {
    const first = await start()
    await expect(createAdminServer({ dir, source: createFakeSource(), log })).rejects.toMatchObject({
      code: 'already-running',
      message: expect.stringContaining(`(process ${process.pid}): stop it first`)
    })
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
    await first.stop()
    await start()
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
  })

  it('waits for a command that has the directory, and a command for nobody', async () => {
    const command = await acquireNodeLock(dir, 'command')
    const starting = start()
    starting.catch(() => {})
    await expect(adminRequest(dir, '/v1/status')).rejects.toThrow('no node runs on')
    await expect(acquireNodeLock(dir, 'command')).rejects.toMatchObject({
      code: 'refused',
      message: `another command is using ${dir} (process ${process.pid}): try again when it has finished`
    })
    await command.release()
    await starting
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
  })

  it('waits for a command that has not yet written itself in the place of a killed node', async () => {
    const command = await acquireNodeLock(dir, 'command')
    const killed = spawn('true')
    await once(killed, 'exit')
    await writeFile(join(dir, 'hist', 'node.pid'), `${killed.pid}\n`)
    const starting = start()
    starting.catch(() => {})
    await expect(acquireNodeLock(dir, 'command')).rejects.toMatchObject({ code: 'already-running' })
    await command.release()
    await starting
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
  })

  it('takes over after a node that was killed: its lock, its socket', async () => {
    await mkdir(join(dir, 'hist'))
    await leaveDeadSocket(join(dir, 'hist', 'admin.sock'))
    // The process id of another program that lives.
    await writeFile(join(dir, 'hist', 'node.pid'), '1\n')
    await start()
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
    expect(await readNodePid(dir)).toBe(process.pid)
  })

  it('gives the lock of a killed process back', async () => {
    const lockModule = new URL('../../../../src/base/system/directory-lock.ts', import.meta.url).href
    const script = `import(${JSON.stringify(lockModule)}).then(async (m) => { globalThis.lock = await m.acquireNodeLock(${JSON.stringify(dir)}); console.log('held'); setInterval(() => {}, 1000) })`
    const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
    try {
      await once(child.stdout, 'data')
      await expect(acquireNodeLock(dir)).rejects.toMatchObject({
        code: 'already-running',
        message: expect.stringContaining(`process ${child.pid}`)
      })
    } finally {
      child.kill('SIGKILL')
      await once(child, 'exit')
    }
    const lock = await acquireNodeLock(dir)
    await lock.release()
    await lock.release()
  })

  it('uses a lock that its caller holds, and leaves it to the caller', async () => {
    const lock = await acquireNodeLock(dir)
    const server = await start({ lock })
    await server.stop()
    await expect(acquireNodeLock(dir)).rejects.toMatchObject({ code: 'already-running' })
    await lock.release()
    await (await acquireNodeLock(dir)).release()
  })

  it('brings back a deleted socket and pid file, also if a command has made another', async () => {
    const { path } = await start()
    for (const hasOther of [false, true]) {
      await rm(join(dir, 'hist', 'node.pid'))
      if (hasOther) await writeFile(join(dir, 'hist', 'node.pid'), '', { flag: 'a' })
      await rm(path)
      await vi.waitFor(async () => {
        expect((await stat(path)).mode & 0o777).toBe(0o600)
        expect(await readNodePid(dir)).toBe(process.pid)
      }, 25_000)
      expect(await adminRequest(dir, '/v1/status')).toMatchObject({ publicKey: STATUS.publicKey })
      await expect(acquireNodeLock(dir)).rejects.toMatchObject({ code: 'already-running' })
    }
  })

  it('renews no lock in a directory that has replaced its own', async () => {
    const lock = await acquireNodeLock(dir)
    await rename(join(dir, 'hist'), join(dir, 'old'))
    await mkdir(join(dir, 'hist'))
    expect(await lock.renew()).toBe(false)
    expect(await readdir(join(dir, 'hist'))).toEqual([])
    await lock.release()
  })

  it('gives the lock back when it cannot listen', async () => {
    await mkdir(join(dir, 'hist', 'admin.sock'), { recursive: true })
    await expect(createAdminServer({ dir, source: createFakeSource(), log })).rejects.toMatchObject({ code: 'failed' })
    await (await acquireNodeLock(dir)).release()
  })
})

describe('long paths', () => {
  it('serves and is reached below a path of 300 bytes', async () => {
    dir = join(dir, 'a'.repeat(150), 'b'.repeat(150))
    await mkdir(dir, { recursive: true })
    const server = await start()
    expect(server.path.length).toBeGreaterThan(300)
    expect((await stat(server.path)).isSocket()).toBe(true)
    expect((await stat(server.path)).mode & 0o777).toBe(0o600)
    expect(await adminRequest(dir, '/v1/status')).toEqual(STATUS)
    await server.stop()
    await expect(adminRequest(dir, '/v1/status')).rejects.toMatchObject({ code: 'not-reachable' })
  })

  it('has a way where there is no /proc, and leaves nothing behind', async () => {
    const folder = join(dir, 'a'.repeat(150))
    await mkdir(folder)
    const short = await throughLink(join(folder, 'admin.sock'))
    expect(Buffer.byteLength(short.path)).toBeLessThanOrEqual(100)
    const server = createServer()
    await new Promise<void>((resolve) => server.listen(short.path, resolve))
    expect((await stat(join(folder, 'admin.sock'))).isSocket()).toBe(true)
    await short.release()
    await expect(stat(short.path)).rejects.toMatchObject({ code: 'ENOENT' })
    expect((await stat(join(folder, 'admin.sock'))).isSocket()).toBe(true)
    await new Promise((resolve) => server.close(resolve))
  })
})
