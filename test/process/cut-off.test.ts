/** An observer loses the only validator, and answers only the reads that accept stale data. */
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { createKeyPair, Signer } from '../../src/base/crypto/index.ts'
import { encodeHelo } from '../../src/client/messages.ts'
import { HotPocketClient, QuorumClient } from '../../src/client/node.ts'
import { callCli } from '../helpers/call-cli.ts'
import { startCounters } from '../helpers/counter-cluster.ts'
import { HotPocketUser } from '../helpers/hotpocket-user.ts'
import { editConfig } from '../helpers/node-dir.ts'
import { findFreePort, HOST } from '../helpers/ports.ts'

const cluster = await startCounters({ nodes: 1, observers: 1 })
const [validator, observer] = [cluster.node(0), cluster.node(1)]
const get = (path: string, headers = {}) => fetch(observer.userUrl.replace('ws', 'http') + path, { headers })
const REFUSAL = 'cut off from its network, and its data may be'
const TAG = '12'.repeat(16)

/** Makes the read with the id 7, and returns the notices that precede its answer, and then its refusal if it has one. */
async function noticesOfRead(notices: string[], stale = true): Promise<Record<string, unknown>[]> {
  const socket = new WebSocket(observer.userUrl)
  onTestFinished(() => socket.terminate())
  const { challenge } = JSON.parse(String((await once(socket, 'message'))[0]))
  const keys = createKeyPair()
  const signature = Buffer.from(new Signer(keys).sign(Buffer.from(challenge))).toString('hex')
  socket.send(
    JSON.stringify({ ...JSON.parse(encodeHelo(challenge, keys.publicKey, 0, signature, notices, TAG)), stale })
  )
  const head = Buffer.from(`${TAG}00000007`, 'hex')
  socket.send(Buffer.concat([head, Buffer.from('get\n')]))
  const seen: Record<string, unknown>[] = []
  return await new Promise((resolve) =>
    socket.on('message', (data: Buffer, isBinary) => {
      if (!isBinary) seen.push(JSON.parse(String(data)))
      else if (head.equals(data.subarray(0, head.length))) {
        if (data[head.length] === 1) seen.push(JSON.parse(String(data.subarray(head.length + 1))))
        resolve(seen.filter(({ notice }) => notice !== 'reads'))
      }
    })
  )
}

async function readEventsUntil(...texts: string[]): Promise<string> {
  let stream = ''
  for await (const chunk of (await get('/v1/events?read=get&stale')).body ?? []) {
    stream += Buffer.from(chunk).toString()
    if (texts.every((text) => stream.includes(text))) break
  }
  return stream
}

it('a node that is cut off refuses reads or marks them, until it is back', { timeout: 300_000 }, async () => {
  const hpport = await findFreePort()
  await editConfig(observer.dir, { hpport })
  await observer.stop()
  await observer.start()
  await cluster.waitUntilReady()
  expect(await (await cluster.connect(1)).client.request('add')).toBe(1)
  await cluster.waitUntilSettled()
  const mark = async () => (await get('/v1/read?message=get')).headers.get('HP-Cut-Off')
  expect(await mark()).toBeNull()
  expect(await noticesOfRead(['cut_off'])).toEqual([])
  const before = await callCli(['ledger', 'show', observer.dir, '1', '--json'])
  expect(before).toMatchObject({ code: 0, stderr: '' })

  await validator.stop()
  const { seq, cutOff, conditions } = await observer.waitFor('the mark', (status) => status.cutOff !== undefined)
  expect(cutOff).toEqual({ seq, ageMs: expect.any(Number), reason: expect.stringContaining('fewer validators') })
  expect(conditions.flatMap(({ breaks }) => breaks)).toContain('reads')
  const library = await HotPocketClient.connect(observer.userUrl)
  const quorum = await QuorumClient.connect([observer.userUrl])
  onTestFinished(async () => void (await Promise.all([library.close(), quorum.close()])))
  const { client } = await HotPocketUser.connect(`ws://${HOST}:${hpport}`)
  const link = await library.link('get')
  const busy = { code: 'busy', message: expect.stringContaining(REFUSAL) }
  const refusesHttp = async (coming: Promise<Response>) => {
    const response = await coming
    expect([response.status, await response.text()]).toEqual([503, expect.stringContaining(REFUSAL)])
  }
  const refusesCommand = async (url: string) =>
    expect(await callCli(['client', url, '--timeout', '60', '--read', 'get'])).toEqual({
      code: 1,
      stdout: '',
      stderr: expect.stringMatching(/is cut off from its network, .* --stale/)
    })
  const states: unknown[] = []
  const strict = library.subscribe('*', { read: 'get', onState: (state) => states.push(state), timeoutMs: 200_000 })
  void strict.then((events) => events[Symbol.asyncIterator]().next())
  await Promise.all([
    ...[get('/v1/read?message=get'), fetch(link)].map(refusesHttp),
    expect(noticesOfRead(['cut_off'], false)).resolves.toEqual([
      { code: 'unavailable', reason: expect.stringContaining(REFUSAL) }
    ]),
    ...[library.read('get'), library.download('get'), quorum.read('get')].map((read) =>
      expect(read).rejects.toMatchObject(busy)
    ),
    expect(get('/v1/events?read=get').then((response) => response.text())).resolves.toContain(REFUSAL),
    expect(client.submitContractReadRequest('get\n', 'id', 12_000)).resolves.toBeNull(),
    refusesCommand(`ws://${HOST}:${hpport}`)
  ])

  const ages: number[] = []
  const onCutOff = ({ ageMs }: { ageMs: number }) => void ages.push(ageMs)
  expect([await library.read('get', { onCutOff }), await quorum.read('get', { onCutOff }), ages.length]).toEqual([
    1, 1, 2
  ])
  const shown: unknown[] = []
  await new Promise((resolve) => {
    const onChange = ({ value }: { value?: unknown }) => resolve(shown.push(value))
    library.liveValue('get', { onStale: (reason) => shown.push(reason), onChange })
  })
  expect(shown).toEqual([expect.any(String), 1])
  const events = await library.subscribe('*', { read: 'get', onState() {}, onBehind() {} })
  events.close()
  expect(await (await fetch(`${link}&stale`)).text()).toBe('1')
  const read = await get('/v1/read?message=get', { 'HP-Accept-Stale': 'true' })
  expect([read.status, await read.text(), read.headers.get('Cache-Control')]).toEqual([200, '1', 'no-store'])
  // No later ledger has agreed on the result of the last one, so the state is that of an earlier ledger.
  const readSeq = Number(read.headers.get('HP-Ledger'))
  expect(readSeq).toBeLessThanOrEqual(seq)
  expect(Number(read.headers.get('HP-Cut-Off'))).toBeGreaterThan(0)
  for (const path of ['/', '/v1/info']) expect((await get(path)).headers.get('HP-Cut-Off')).toMatch(/^\d+$/)
  expect(await noticesOfRead(['cut_off'])).toMatchObject([{ notice: 'cut_off', read: 7, seq: readSeq }])
  expect(await noticesOfRead([])).toEqual([])
  expect(await readEventsUntil('event: behind', 'event: state')).toContain(`"value":1,"cutOff":{"seq":${readSeq},`)
  for (const url of [observer.userUrl, `ws://${HOST}:${hpport}`]) {
    const { stderr } = await callCli(['client', url, '--timeout', '60', '--read', 'get', '--stale'])
    expect(stderr).toContain(`cut off from its network: this answer is from the state after ledger ${readSeq},`)
  }

  const warning = expect.stringMatching(
    new RegExp(`^warning: the data may be up to .+ old, and the node's last ledger is ${seq}: `)
  )
  expect(await callCli(['ledger', 'show', observer.dir, '1', '--json'])).toEqual({ ...before, stderr: warning })
  for (const [words, ...more] of [
    ['query', '--keys'],
    ['state hash'],
    ['ledger ls'],
    ['requests'],
    ['unl ls'],
    ['config ls'],
    ['ledger export', join(cluster.dir, 'ledgers')],
    ['backup', join(cluster.dir, 'backup')]
  ] as [string, ...string[]][]) {
    const { stdout, ...rest } = await callCli([...words.split(' '), observer.dir, ...more, '--json'])
    expect(rest, words).toEqual({ code: 0, stderr: warning })
    expect(JSON.parse(stdout)).toBeTypeOf('object')
  }

  expect(states).toEqual([])
  await validator.start()
  await expect.poll(() => states, { timeout: 120_000 }).toEqual([1])
  await cluster.waitUntil('no mark', async () => (await mark()) === null)
  expect([await library.read('get'), await (await get('/v1/read?message=get')).text()]).toEqual([1, '1'])
})
