import { randomBytes, randomUUID } from 'node:crypto'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { RequestAnswer } from '../../../../src/base/model/index.ts'
import { PACKAGE_DIR } from '../../../../src/base/util/package.ts'
import { renderLibraries } from '../../../../src/cli/project/libraries.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { ContractDriver } from '../../../helpers/library-suite.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { faultOf, head } from '../http/helpers.ts'
import { startWithToken } from './helpers.ts'

const project = await makeTempDir()
cpSync(join(PACKAGE_DIR, 'test/fixtures/files'), join(project, 'bin'), { recursive: true })
for (const [path, text] of await renderLibraries(['node'])) writeFileSync(join(project, path), text)

/** The real contract library, behind a node that takes batches of 64 KiB. */
async function start() {
  const started = await startWithToken()
  const dir = await makeTempDir()
  mkdirSync(join(dir, 'state'))
  const driver = new ContractDriver(dir, ['node', join(project, 'bin/contract.mjs')], true)
  const steps: string[] = []
  let finished = 0
  started.chain.contract = async (_, payload) => {
    const message = Buffer.from(payload)
    steps.push(message.toString('latin1', 0, 80).split(' ')[2] ?? '')
    return (await driver.send([message]).finally(() => finished++))[0] as RequestAnswer
  }
  const put = (path: string, body: Buffer | string, headers = {}) =>
    started.ask(`/v1/upload/${path}`, { method: 'PUT', body, headers: { ...started.headers, ...headers } })
  const stored = (...names: string[]) => join(dir, 'state/hp-files', ...names)
  // The driver runs one step at a time, so the next upload must wait for the end of the cancellation.
  const hasCancelled = () => steps.at(-1) === 'cancel' && finished === steps.length
  const cancelled = () =>
    waitUntil('no unfinished upload', () => hasCancelled() && !existsSync(stored('unfinished.json')))
  return { ...started, put, steps, stored, cancelled }
}

describe('an upload', () => {
  it('runs its handler once, although it breaks off, loses answers and is repeated', async () => {
    const { put, open, opened, node, chain, steps, stored, cancelled, token } = await start()
    const [file, key] = [randomBytes(300_000), { 'Idempotency-Key': randomUUID() }]
    const lines = [`Authorization: Bearer ${token}`, `Idempotency-Key: ${key['Idempotency-Key']}`]
    const { socket } = open(head('PUT /v1/upload/a', ...lines, `Content-Length: ${file.length}`))
    socket.write(randomBytes(100_000))
    await waitUntil('a piece, before the rest has come', () => steps.includes('piece'))
    socket.resetAndDestroy()
    await Promise.all([cancelled(), opened(0)])

    const lost = new Set(['piece', 'end'])
    node.decide = async (submission) => {
      const outcome = await chain.submit(submission)
      return lost.delete(steps.at(-1)!) ? { status: 'unknown', code: 'dropped', reason: '' } : outcome
    }
    expect(faultOf(await put('M%C3%BCller.pdf?message=a', file, key))).toBe('504 dropped unknown')
    const count = steps.length
    const about = JSON.parse((await put('M%C3%BCller.pdf', file, { ...key, 'HP-Message': 'a' })).text)
    expect(about).toMatchObject({ name: 'Müller.pdf', type: 'application/pdf', size: file.length })
    expect(readFileSync(stored(about.id.slice(0, 2), `${about.id}.0`)).equals(file)).toBe(true)
    expect(faultOf(await put('M%C3%BCller.pdf?message=a', randomBytes(file.length), key))).toBe(
      '422 key_reused refused'
    )
    expect([steps.length, steps.filter((step) => step === 'end').length]).toEqual([count, 1])
  })

  it('leaves its last step no backlog of ledgers to search for the key', async () => {
    const { put, node, chain, steps } = await start()
    const unread = new Set<object>()
    let most = 0
    node.decide = async (submission) => {
      const outcome = await chain.submit(submission)
      const ledger = chain.ledgers.at(-1)!
      const { inputs } = ledger
      const get = () => {
        unread.delete(ledger)
        return inputs
      }
      most = Math.max(most, unread.add(Object.defineProperty(ledger, 'inputs', { get })).size)
      return outcome
    }
    expect((await put('a', randomBytes(150_000))).status).toBe(200)
    expect([steps, most]).toEqual([['begin', 'piece', 'piece', 'piece', 'end'], 2])
  })

  it('is refused before its body is asked for, and leaves nothing when the handler refuses it', async () => {
    const { put, open, cancelled, token, node } = await start()
    const lines = [`Authorization: Bearer ${token}`, 'Content-Length: 9', 'Expect: 100-continue']
    expect(await open(head('PUT /v1/upload/a?message=forbidden', ...lines)).hear(/\}/)).toMatch(
      /^HTTP\/1.1 422.*may not/s
    )
    expect(faultOf(await put('a?message=refuse', 'bytes'))).toBe('422 contract_error executed')
    await cancelled()
    expect(JSON.parse((await put('', '', { 'Content-Type': 'text/csv' })).text)).toMatchObject({
      name: 'file',
      type: 'text/csv',
      size: 0
    })
    node.hasLibrary = false
    expect(faultOf(await put('a', 'bytes'))).toBe('422 no_uploads refused')
  })

  it('keeps a plain file out of the ledgers if the contract takes only sealed ones', async () => {
    const { put, steps, cancelled } = await start()
    expect((await put('a.age?message=secret', '%PDF')).text).toContain('only sealed files')
    await cancelled()
    expect(steps).toEqual(['begin', 'cancel'])
    const armored = `-----BEGIN AGE ENCRYPTED FILE-----\r\n${'A'.repeat(70_000)}`
    expect((await put('a?message=secret', armored)).status).toBe(200)
  })

  it('takes a stream of unknown length, and a header in Latin-1 or UTF-8, as the same upload', async () => {
    const { put, stored, spool } = await start()
    const [file, key] = [randomBytes(150_000), { 'Idempotency-Key': randomUUID() }]
    const { text } = await put('a?message=M%C3%BCller', file, { ...key, 'Transfer-Encoding': 'chunked' })
    const { id } = JSON.parse(text)
    expect(readFileSync(stored(id.slice(0, 2), `${id}.0`)).equals(file)).toBe(true)
    for (const message of ['Müller', Buffer.from('Müller').toString('latin1')])
      expect((await put('a', file, { ...key, 'HP-Message': message })).text).toBe(text)
    expect(readdirSync(spool.folder)).toEqual(['cfg'])
  })

  it("needs only the ledgers since its key's time", async () => {
    const { put, chain, view, node, store } = await start()
    await store.import({ ...store.get('erp'), addedMs: 0 })
    for (let minute = 0; minute < 10; minute++) await chain.close(60_000, [])
    view.first = 3
    node.now = () => chain.timeMs
    const dated = (agoS: number) => `${Math.floor(chain.timeMs / 1000) - agoS}-${randomUUID()}`
    const statuses = [(await put('a', 'a')).status]
    for (const key of [dated(0), dated(400), dated(-4000), randomUUID()])
      statuses.push((await put('a', 'a', { 'Idempotency-Key': key })).status)
    expect(statuses).toEqual([200, 200, 503, 503, 503])
  })

  it('gets 429 while the contract has too many', async () => {
    const { put, open, token } = await start()
    const lines = [`Authorization: Bearer ${token}`, 'Content-Length: 9', 'Expect: 100-continue']
    const begin = async () => {
      const upload = open(head('PUT /v1/upload/a', ...lines))
      await upload.hear(/100 Continue/)
      return upload
    }
    const unfinished = [await begin(), await begin()]
    const reply = await put('a', 'a')
    expect([faultOf(reply), reply.headers['retry-after']]).toEqual(['429 too_many refused', '2'])
    for (const { socket, hear } of unfinished) {
      socket.write('123456789')
      await hear(/200 OK/)
    }
    expect((await put('a', 'a')).status).toBe(200)
  })

  it('takes no path for a name', async () => {
    const { put, steps } = await start()
    for (const name of ['..%2F..%2Fx', '%2Fx', 'a/x', '..%5Cx']) expect((await put(name, 'a')).status, name).toBe(400)
    expect(steps).toEqual([])
  })

  it('says what is wrong with its request', async () => {
    const { put, ask, steps, spool } = await start()
    spool.spareBytes = () => 0
    const replies = [
      await ask('/v1/upload/a', { method: 'PUT', body: 'a' }),
      await put('a', 'a', { 'Transfer-Encoding': 'chunked' }),
      await put('a', 'a', { 'Content-Encoding': 'gzip' }),
      await put('a', 'a', { 'Content-Type': 'multipart/form-data; boundary=x' }),
      await put('100%', 'a'),
      await put('a?message=a', 'a', { 'HP-Message': 'b' })
    ]
    expect([replies.map(({ status }) => status), steps]).toEqual([[401, 411, 415, 400, 400, 400], []])
  })
})
