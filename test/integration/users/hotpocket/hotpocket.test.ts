import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { Double, deserialize, serialize } from 'bson'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { blake3Hex, createKeyPair, Signer, verifySignature } from '../../../../src/base/crypto/index.ts'
import { connectQuorum, connectUser } from '../../../../src/cli/user/connect.ts'
import { Audience } from '../../../../src/users/hotpocket/audience.ts'
import { bsonCodec } from '../../../../src/users/hotpocket/bson-codec.ts'
import { serverProofBytes } from '../../../../src/users/hotpocket/handshake.ts'
import { jsonCodec } from '../../../../src/users/hotpocket/json-codec.ts'
import { createHotPocketProtocol } from '../../../../src/users/hotpocket/protocol.ts'
import { parseRequest } from '../../../../src/users/hotpocket/requests.ts'
import { createSelfSigned, loadOrCreateCertificate } from '../../../../src/users/hotpocket/self-signed.ts'
import { Content } from '../../../../src/users/hotpocket/values.ts'
import { CloseCode, type UserLimits } from '../../../../src/users/index.ts'
import { Connection } from '../../../../src/users/server/connection.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { echoBackend } from '../../../helpers/hotpocket-backend.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { RawUser, startServer } from '../../../unit/users/helpers.ts'

const tls = createSelfSigned()

async function start(limits: Partial<UserLimits> = {}, isCrowded = () => false, backend = echoBackend) {
  const audience = new Audience(() => {})
  const protocol = createHotPocketProtocol(backend, audience)
  const started = await startServer({ limits, isCrowded, hotPocket: { port: 0, tls, protocol } })
  onTestFinished(() => started.server.stop())
  return { ...started, audience, hpUrl: started.server.status().hotPocketAddress as string }
}

/** Trusts only the node's certificate, and answers the challenge. */
async function logIn(url: string, fields: object = {}) {
  const socket = new WebSocket(url, { ca: tls.cert })
  const upgraded = once(socket, 'upgrade')
  const closed = once(socket, 'close').then(([code]) => code)
  const { challenge } = JSON.parse((await once(socket, 'message'))[0])
  const messages: Record<string, string>[] = []
  socket.on('message', (data) => messages.push(JSON.parse(String(data))))
  const send = (message: unknown) => socket.send(JSON.stringify(message))
  const signer = new Signer(createKeyPair())
  const sig = Buffer.from(signer.sign(Buffer.from(challenge))).toString('hex')
  send({ type: 'user_challenge_response', pubkey: `ed${signer.publicKey}`, sig, protocol: 'json', ...fields })
  const message = (index: number) => waitUntil(`message ${index}`, () => messages[index])
  return { socket, line: (await upgraded)[0].socket, closed, messages, send, message }
}

it("the command line's requests become signed inputs", async () => {
  const submit = vi.fn(echoBackend.submit)
  const url = (await start({}, undefined, { ...echoBackend, submit })).hpUrl.replace('wss', 'ws')
  for (const client of [await connectUser(url), await connectQuorum([url], {})]) {
    submit.mockClear()
    const request = client.request('a').catch((error) => error.code)
    await waitUntil('the input', () => submit.mock.calls.length === 1)
    await client.close()
    expect(await request).not.toBe('unsupported')
  }
})

describe('the handshake', () => {
  it.each(['wss', 'ws'])("proves the node's key over %s, and a user who leaves is forgotten", async (scheme) => {
    const { hpUrl, audience } = await start()
    const user = await logIn(hpUrl.replace('wss', scheme), { server_challenge: 'abc' })
    const { sig = '' } = await user.message(0)
    expect(verifySignature(echoBackend.signer.publicKey, Buffer.from('abcshop1.0'), Buffer.from(sig, 'hex'))).toBe(true)
    expect(audience.isEmpty).toBe(false)
    user.socket.terminate()
    await waitUntil('an empty audience', () => audience.isEmpty)
  })

  it.each([
    [{ sig: 'ab'.repeat(64), server_challenge: 'abc' }, CloseCode.badSignature],
    [{ protocol: 'xml' }, CloseCode.malformedHelo],
    [{ pubkey: 'ab'.repeat(33) }, CloseCode.malformedHelo],
    [{ server_challenge: 'a'.repeat(33) }, CloseCode.malformedHelo],
    [{ server_challenge: 'a'.repeat(32 - 'shop1.0'.length) }, CloseCode.malformedHelo],
    [{ server_challenge: '\x12libp2p-peer-record' }, CloseCode.malformedHelo]
  ])('signs nothing for %j', async (fields, code) => {
    const user = await logIn((await start()).hpUrl, fields)
    expect([await user.closed, user.messages]).toEqual([code, []])
  })

  it.each([
    ['hp-', 'p2p/vote/1', '\0payload'],
    ['noise-libp2p-static-key:', 'k'.repeat(29), '1.0'],
    ['libp2p-pubsub:', 'shop', '1.0'],
    ['a'.repeat(28), 'é', 'é'],
    ['a'.repeat(32), 'b'.repeat(31), '1'],
    [' {"nonce":1,"input":"', 'pay', '","max_ledger_seq_no":9}']
  ])('refuses %j where the whole text means something else', (...parts) => {
    expect(serverProofBytes(...parts)).toBeNull()
  })
})

describe('the limits', () => {
  it('count the connections of both ports together', async () => {
    const { url, hpUrl } = await start({ connections: 1 })
    await (await logIn(hpUrl, { server_challenge: 'abc' })).message(0)
    expect((await new RawUser(url).closed).code).toBe(CloseCode.tooManyConnections)
  })

  it.each(['', '\x16\x03', 'GET / HTTP/1.1\r\n'])('end a socket that sends only %j', async (bytes) => {
    const { hpUrl } = await start({ handshakeMs: 50 })
    const socket = connect(Number(new URL(hpUrl).port), '127.0.0.1').resume()
    socket.on('error', () => {}).write(bytes)
    await new Promise((resolve) => socket.once('close', resolve))
  })

  it('count malformed messages like inputs', async () => {
    const rest = vi.spyOn(Connection.prototype, 'rest')
    onTestFinished(() => rest.mockRestore())
    const user = await logIn((await start({ messagesPerMinute: 3 })).hpUrl)
    user.send({ type: 'contract_input', sig: 'abcd' })
    user.send([])
    for (let count = 0; count < 20; count++) user.send({ type: 'dance' })
    await user.message(3)
    expect(rest).toHaveBeenCalledOnce()
    expect(user.messages.slice(0, 3)).toMatchObject([
      { reason: 'bad_msg_format', input_hash: blake3Hex(Buffer.from('abcd', 'hex')) },
      { reason: 'bad_msg_format', input_hash: '' },
      { reason: 'invalid_msg_type', input_hash: '' }
    ])
  })

  it.each([
    ['its time', 1, 100, 11],
    ['backpressure', 0, 20, 20]
  ])('let a burst of inputs pass in one turn, until %s ends it', async (_, msEach, crowdedAt, expected) => {
    let [taken, inFirstTurn] = [0, 0]
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => taken * msEach)
    onTestFinished(() => clock.mockRestore())
    const { hpUrl } = await start({}, () => {
      if (taken === 0)
        queueMicrotask(() => {
          inFirstTurn = taken
        })
      return ++taken >= crowdedAt
    })
    const user = await logIn(hpUrl, { server_challenge: 'abc' })
    await user.message(0)
    // The burst goes out as one TLS record, so that the server gets it in one read.
    user.line.cork()
    for (let count = 0; count < 40; count++) user.send({ type: 'contract_input', input_container: '{}', sig: 'ab' })
    user.line.uncork()
    await user.message(1)
    expect(inFirstTurn).toBe(expected)
  })

  it('slow down a user who polls, and answer every request', async () => {
    const spies = [vi.spyOn(Connection.prototype, 'rest'), vi.spyOn(performance, 'now').mockReturnValue(0)]
    onTestFinished(() => {
      for (const spy of spies) spy.mockRestore()
    })
    const user = await logIn((await start({ messagesPerMinute: 1 })).hpUrl)
    for (let count = 0; count < 1103; count++) user.send({ type: 'lcl' })
    await user.message(1102)
    expect(spies[0]).toHaveBeenCalledTimes(3)
  })
})

describe('the codecs', () => {
  const shown = (text: string) => JSON.parse(String(jsonCodec.encode({ value: new Content(Buffer.from(text)) }))).value

  it.each(['{"a":[1]}', '[]', '"a"', 'true', '0', '3.5'])('embed the output %s as a JSON value', (text) => {
    expect(shown(text)).toEqual(JSON.parse(text))
  })

  it.each(['', '"', 'null', '-5', '1e5', '007', '1.', '5\n', '{oops}', '"a","type":"b"', 'é\u0001'])(
    'send %j as a string',
    (text) => {
      expect(shown(text)).toBe(text)
    }
  )

  it('write BSON of any size, without doubles', () => {
    const bytes = bsonCodec.encode({ small: 1n, large: 2 ** 40, blob: new Content(Buffer.alloc(18 << 20, 7)) })
    const { small, large, blob } = deserialize(bytes, { useBigInt64: true, promoteBuffers: true })
    expect([small, large, blob.length, blob.at(-1)]).toEqual([1, 2n ** 40n, 18 << 20, 7])
  })

  it('take no double for a ledger number', () => {
    const query = { type: 'ledger_query', id: 'q', filter_by: 'seq_no', include: [] }
    const typeOf = (seq: unknown) =>
      parseRequest(Buffer.from(serialize({ ...query, params: { seq_no: seq } })), bsonCodec).type
    expect([1, 1n, new Double(1)].map(typeOf)).toEqual(['query', 'query', 'ignored'])
  })

  it.each([
    ['JSON', jsonCodec, (bytes: Uint8Array) => String(bytes)],
    ['BSON', bsonCodec, (bytes: Uint8Array) => bytes]
  ])('take a large payload in %s, but no large structure', (_, codec, carry) => {
    const typeOf = (inside: number[], outside: number[]) => {
      const container = codec.encode({ nonce: 1, inside, input: carry(Buffer.alloc(99_999, '"[\\')) })
      const message = { type: 'contract_input', outside, input_container: carry(container), sig: Buffer.alloc(64) }
      return parseRequest(Buffer.from(codec.encode(message)), codec).type
    }
    const many = Array(5000).fill(0)
    expect([typeOf([1], [1]), typeOf(many, []), typeOf([], many)]).toEqual(['input', 'rejected', 'rejected'])
  })
})

it('a damaged certificate is named with a remedy, and a folder that cannot be written does not stop the node', async () => {
  const dir = await makeTempDir()
  const paths = { certPath: join(dir, 'cert'), keyPath: join(dir, 'key') }
  const load = () => loadOrCreateCertificate(paths, pino({ level: 'silent' }))
  await load()
  await writeFile(paths.keyPath, tls.key)
  await expect(load()).rejects.toThrow(/not a usable certificate.*delete both/)
  await rm(dir, { recursive: true })
  expect((await load()).cert).toContain('BEGIN CERTIFICATE')
})

it.each([true, false])('behind a local proxy (%s), only the loopback is served without TLS', async (isProxied) => {
  const hotPocket = { port: 0, tls, protocol: createHotPocketProtocol(echoBackend, new Audience(() => {})) }
  // This stands for any address but the proxy's.
  const { server } = await startServer({ host: '127.0.0.2', isProxied, hotPocket })
  onTestFinished(() => server.stop())
  expect(server.address()?.address).toBe(isProxied ? '127.0.0.1' : '127.0.0.2')
  const { port } = new URL(server.status().hotPocketAddress as string)
  const opens = async (scheme: string) => {
    const socket = new WebSocket(`${scheme}://127.0.0.2:${port}`, { rejectUnauthorized: false })
    onTestFinished(() => socket.terminate())
    return await once(socket, 'open').then(
      () => true,
      () => false
    )
  }
  expect([await opens('wss'), await opens('ws')]).toEqual([true, !isProxied])
})
