/** The layers of the users' two ports, the operators' port and the admin socket. */
import { once } from 'node:events'
import { Duplex, PassThrough } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { networkIdOf } from '../../../src/base/codec/index.ts'
import { encodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { Signer } from '../../../src/base/crypto/index.ts'
import { encodeHelo } from '../../../src/client/messages.ts'
import { signChallenge } from '../../helpers/hostile-user.ts'
import { type Caller, type Layer, type Message, message } from './layer.ts'
import { FRAME, overWebSocket, type Pipe, UPGRADE, webSocketFrame } from './pipe.ts'

const READ_TAG = Buffer.alloc(16, 0xa1)
const CALL_TAG = Buffer.alloc(16, 0xc4)

const get = (target: string, headers = ''): Message =>
  message(`GET ${target} HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n`, 'text')
const postHead = (target: string, headers: string): Buffer =>
  Buffer.from(`POST ${target} HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n`)
const post = (target: string, headers: string, body: Uint8Array | string, shape: Message['shape']): Message =>
  message(body, shape, (bytes) =>
    Buffer.concat([postHead(target, `${headers}Content-Length: ${bytes.length}\r\n`), bytes])
  )
const json = (value: object): Message => message(JSON.stringify(value), 'json')
const JSON_TYPE = 'Content-Type: application/json\r\n'

async function meet(below: Pipe): Promise<{ pipe: Pipe; challenge: string }> {
  const pipe = await overWebSocket(below)
  return { pipe, challenge: (JSON.parse(await pipe.readThrough('}')) as { challenge: string }).challenge }
}

function heloOf({ keys }: Caller, challenge: string): string {
  const tags = [READ_TAG.toString('hex'), CALL_TAG.toString('hex')] as const
  return encodeHelo(challenge, keys.publicKey, 1, signChallenge(challenge, keys), ['input_rate'], ...tags)
}

function callsOf({ keys, subject }: Caller): Message[] {
  const tagged =
    (tag: Buffer, id: number, ...kind: number[]) =>
    (body: Uint8Array) =>
      Buffer.concat([tag, Uint8Array.of(0, 0, 0, id, ...kind), body])
  const batch = encodeRequestBatch({
    networkId: networkIdOf(subject.genesis),
    expiryMs: Date.now() + 60_000,
    nonce: new Uint8Array(16),
    isRaw: true,
    messages: [Buffer.from('signed\n')]
  })
  const signed = (body: Uint8Array) => tagged(CALL_TAG, 1, 1, 1)(Buffer.concat([new Signer(keys).sign(body), body]))
  return [
    message('read\n', 'text', tagged(READ_TAG, 1)),
    message(batch, 'bytes', signed),
    message('{"topics":["a.*"]}', 'json', tagged(CALL_TAG, 2, 2)),
    message(Buffer.alloc(16), 'bytes', tagged(CALL_TAG, 3, 3))
  ]
}

/** The first bytes that Node.js sends on a TLS connection. */
async function makeClientHello(): Promise<Buffer> {
  const sent = new PassThrough()
  const socket = Duplex.from({ readable: new PassThrough(), writable: sent } as never).on('error', () => {})
  const client = connectTls({ socket }).on('error', () => {})
  const [hello] = await once(sent, 'data')
  client.destroy()
  return hello as Buffer
}

const overHttp = (name: string, port: Parameters<Caller['dial']>[0], answer: string, messages: Message[]): Layer => ({
  name,
  answer,
  open: async (caller) => ({ pipe: await caller.dial(port), messages })
})

export const USER_LAYERS: Layer[] = [
  overHttp('user http', 'pubport', 'HTTP/1.1 200', [
    get('/v1/info', 'Connection: Upgrade\r\nUpgrade: h2c\r\n'),
    get('/v1/read?message=a%20b&raw', 'Accept-Encoding: gzip\r\nRange: bytes=0-1\r\n'),
    get('/v1/events?topics=a')
  ]),
  overHttp('user http body', 'pubport', 'HTTP/1.1 200', [
    post('/v1/request', 'Content-Encoding: gzip\r\n', gzipSync('packed'), 'bytes'),
    message(postHead('/v1/request', 'Transfer-Encoding: chunked\r\nExpect: 100-continue\r\n'), 'text'),
    message('2\r\nab\r\n', 'text'),
    message('0\r\nTrailer: x\r\n\r\n', 'text')
  ]),
  overHttp('user upgrade', 'pubport', 'public_challenge', [message(UPGRADE, 'text')]),
  {
    name: 'user frames',
    async open(caller) {
      const pipe = await caller.dial('pubport')
      const helo = heloOf(caller, (await meet(pipe)).challenge)
      const bodies = [
        [helo, FRAME.text],
        ['ping', FRAME.ping],
        ['half', FRAME.begun],
        ['\n', FRAME.continued],
        ['\x03\x03', FRAME.close]
      ] as const
      return {
        pipe,
        messages: bodies.map(([text, first]) => message(text, 'bytes', (body) => webSocketFrame(body, first)))
      }
    }
  },
  {
    name: 'user messages',
    answer: 'an input',
    async open(caller) {
      const { pipe, challenge } = await meet(await caller.dial('pubport'))
      return {
        pipe,
        messages: [message(heloOf(caller, challenge), 'json'), message('an input\n', 'text'), ...callsOf(caller)]
      }
    }
  },
  {
    name: 'hotpocket tls',
    answer: '',
    open: async (caller) => ({
      pipe: await caller.dial('hpport'),
      messages: [message(await makeClientHello(), 'bytes')]
    })
  },
  overHttp('hotpocket upgrade', 'hpport', 'user_challenge', [message(UPGRADE, 'text')]),
  {
    name: 'hotpocket messages',
    answer: 'stat_response',
    async open(caller) {
      const { pipe, challenge } = await meet(await caller.dial('hpport'))
      const { keys } = caller
      const container = JSON.stringify({ input: 'an input\n', nonce: 1, max_ledger_seq_no: 10 })
      const proof = { pubkey: `ed${keys.publicKey}`, sig: signChallenge(challenge, keys) }
      const messages = [
        { type: 'user_challenge_response', ...proof, protocol: 'json', server_challenge: 'abc' },
        { type: 'stat' },
        { type: 'contract_input', input_container: container, sig: signChallenge(container, keys) },
        { type: 'ledger_query', id: '1', filter_by: 'seq_no', params: { seq_no: 1 }, include: ['inputs'] }
      ]
      return { pipe, messages: messages.map(json) }
    }
  },
  overHttp('metrics', 'adminport', 'hp_p2p_', [get('/metrics')]),
  overHttp('console', 'adminport', 'HTTP/1.1 4', [
    post('/api/sign-in', `${JSON_TYPE}Authorization: Bearer 00\r\n`, '{}', 'json')
  ]),
  overHttp('admin get', 'admin socket', 'HTTP/1.1 200', [get('/v1/ledgers/latest')]),
  overHttp('admin post', 'admin socket', 'HTTP/1.1 200', [post('/v1/console', JSON_TYPE, '{}', 'json')])
]
