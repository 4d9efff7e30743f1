/** Large bodies, from a caller through the node's route, the real adapter and a real server. Only consensus is a model. */
import { hash, randomBytes, randomUUID } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { WIRE } from '../../../src/base/model/wire.ts'
import { createAdapterFallback } from '../../../src/users/http/service/adapters/web-adapter.ts'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { adapterParts } from '../../helpers/adapter-parts.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { head, NOW_MS } from '../../unit/users/http/helpers.ts'
import { startWithToken } from '../../unit/users/integrations/helpers.ts'

const SERVER = `
const fs = require('fs')
require('http').createServer(async (request, response) => {
  const { url, headers } = request
  if (url === '/list') return response.end(fs.readdirSync('.').filter((name) => name[0] !== '.').join())
  if (url === '/refuse') return response.writeHead(401).end()
  if (url === '/ignore') return response.end()
  if (url === '/stall') return request.once('data', () => { request.pause(); response.end() })
  if (url === '/early' || url === '/pause') {
    request.pipe(fs.createWriteStream(url.slice(1)))
    if (url === '/early') return response.end()
    return request.once('data', () => {
      request.unpipe()
      setTimeout(() => request.pipe(fs.createWriteStream('pause', { flags: 'a' })), 500)
      response.end()
    })
  }
  if (url === '/damage') fs.writeFileSync('hp-files/unfinished.json', '[]')
  if (url === '/forge') require('child_process').execSync('cd hp-files; cp -p unfinished.json /tmp/old$$; tr a-z A-Z </tmp/old$$ >unfinished.json; touch -r /tmp/old$$ unfinished.json; rm /tmp/old$$')
  const line = headers['content-length'] + ' ' + require('crypto').hash('sha1', Buffer.concat(await request.toArray())) + '\\n'
  fs.appendFileSync('got', line)
  response.end(line)
}).listen(8000)`
const OPTIONS = { hashkeys: true, maxbody: 1, reads: ['/list', '/query'], shutdown: false }
const BODY = randomBytes(150_000)
const LINE = `${BODY.length} ${hash('sha1', BODY)}\n`
const CHUNKED = { 'transfer-encoding': 'chunked' }

/** The node takes batches of 64 KiB. */
async function start() {
  const started = await startWithToken()
  const { node, calls, chain, fallbacks, view, store } = started
  const json = { adapter: 'http', binary: 'node', binargs: ['bin/app.cjs'], adapteroptions: OPTIONS }
  const adapted = await openAdapted(json, { 'bin/app.cjs': SERVER })
  const integrations = chain.startNode(store, node.requests, view)
  fallbacks.push(createAdapterFallback({ ...adapterParts(OPTIONS), node, calls, integrations }))
  node.now = () => chain.timeMs
  const [steps, users] = [[] as string[], new Set<string>()]
  chain.contract = async (user, payload) => {
    const { answers, kinds } = await adapted.send([payload])
    users.add(user)
    steps.push(payload[0] === 0xff ? String(Buffer.from(payload).toString('latin1', 0, 80).split(' ')[2]) : 'whole')
    return { kind: kinds[0] === 'error' ? 'error' : 'text', payload: Buffer.from(answers[0] ?? '') }
  }
  const listPieces = () =>
    readdirSync(join(adapted.dir, 'state/hp-files'), { recursive: true }).filter((name) => name.includes('.'))
  const reached = (step: string) => waitUntil(step, () => steps.at(-1) === step)
  return { ...started, adapted, steps, users, listPieces, reached }
}

it('gives the server a large body once and whole, however it is sent', async () => {
  const { ask, adapted, steps, users, listPieces, reached, headers: token, node, chain } = await start()
  // The first wait for each step ends without its answer.
  node.decide = async (submission) => {
    const known = chain.outcomeOf(submission)
    if (known === null) await chain.submit(submission)
    return known ?? { status: 'unknown', code: 'cancelled', reason: '' }
  }
  for (const headers of [{}, CHUNKED, token]) {
    users.clear()
    expect((await ask('/a', { body: BODY, headers })).text).toBe(LINE)
    expect([steps.splice(0).join(), users.size]).toEqual(['begin,piece,piece,piece,end', 1])
  }
  node.decide = chain.submit
  const headers = { 'idempotency-key': `${NOW_MS / 1000}-${'k'.repeat(16)}` }
  for (const [body, status] of [
    [BODY, 200],
    [BODY, 200],
    [randomBytes(BODY.length), 422]
  ] as const) {
    expect((await ask('/a', { body, headers })).status).toBe(status)
    await reached('cancel')
  }
  expect((await ask('/refuse', { body: BODY })).status).toBe(401)
  expect([adapted.fileOf('got'), listPieces()]).toEqual([LINE.repeat(4), []])
  await ask('/a', { body: 'small', headers: CHUNKED })
  expect(steps.at(-1)).toBe('whole')
})

it('runs a large body with a UUID once, whose expiry no piece takes', async () => {
  const { ask, adapted, node, reached } = await start()
  node.changedFacts = { wireVersion: WIRE.newest }
  // At a whole second, the first free expiry for a piece would be this one.
  node.expiryOf = async () => NOW_MS + 120_001
  const headers = { 'idempotency-key': randomUUID() }
  for (let attempt = 0; attempt < 2; attempt++) {
    expect((await ask('/a', { body: BODY, headers })).text).toBe(LINE)
    await reached('cancel')
  }
  expect(adapted.fileOf('got')).toBe(LINE)
})

it('delivers the whole body to a server that responds first, and gives up on one that does not read', async () => {
  const { ask, adapted, reached, listPieces } = await start()
  const stored = (name: string) => hash('sha1', Buffer.from(adapted.fileOf(name), 'latin1'))
  const body = randomBytes(6_000_000)
  const put = async (name: string) =>
    brief((await adapted.send([Buffer.concat([Buffer.from(`PUT /${name}\n\n`), body])])).answers[0] ?? '')
  for (const name of ['early', 'pause'])
    expect([await put(name), stored(name)], name).toEqual(['200 ', hash('sha1', body)])
  const upload = body.subarray(0, 400_000)
  expect([(await ask('/early', { body: upload })).status, stored('early')]).toEqual([200, hash('sha1', upload)])
  expect([await put('ignore'), await put('stall')]).toEqual(['200 ', expect.stringMatching(/^502 .*stopped reading/)])
  expect(await ask('/stall', { body: upload })).toMatchObject({
    status: 502,
    text: expect.stringContaining('stopped reading')
  })
  await reached('cancel')
  expect(listPieces()).toEqual([])
})

it('keeps an unfinished body from the server, and removes it', async () => {
  const { ask, open, adapted, steps, listPieces, reached } = await start()
  const announce = (bytes: number) => open(head('PUT /a', `Content-Length: ${bytes}`, 'Expect: 100-continue'))
  await announce(2 ** 20 + 1).hear(/^HTTP\/1.1 413 .*maxbody/s)
  expect((await ask('/a', { body: Buffer.alloc(2 ** 20 + 1), headers: CHUNKED })).status).toBe(413)
  expect(steps).toEqual([])
  const begin = (bytes: number) =>
    Buffer.from(`\xffhp-upload/1 ${'0'.repeat(32)} begin ${bytes}\nbody\n\nPUT /a`, 'latin1')
  expect((await adapted.send([begin(2 ** 20 + 1)])).answers[0]).toContain('maxbody')

  const { socket, hear } = announce(BODY.length)
  await hear(/^HTTP\/1.1 100 /)
  socket.write(BODY.subarray(0, 100_000))
  await reached('piece')
  expect(brief(await adapted.read('POST /list'))).toBe('200 ')
  expect(await adapted.read('POST /query')).toMatch(/^HTTP 405.*hp-adapter: writes/s)
  for (const request of ['POST /damage', 'POST /forge'])
    expect((await adapted.send([request])).answers[0], request).toMatch(/^HTTP 502.*hp-files/s)
  expect(listPieces()).toHaveLength(2)
  socket.resetAndDestroy()
  await reached('cancel')
  expect(listPieces()).toEqual([])

  // A node that is killed cancels nothing.
  await adapted.send([begin(9)])
  expect(listPieces()).toHaveLength(1)
  await adapted.send([], { minutes: 61 })
  expect(listPieces()).toEqual([])
  expect(() => adapted.fileOf('got')).toThrow('ENOENT')
})
