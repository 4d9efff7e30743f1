import { once } from 'node:events'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { createKeyPair, Signer } from '../../../src/base/crypto/index.ts'
import { warnOfLimits } from '../../../src/cli/devnet/limit-warnings.ts'
import { Audience } from '../../../src/users/hotpocket/audience.ts'
import { createHotPocketProtocol } from '../../../src/users/hotpocket/protocol.ts'
import { createSelfSigned } from '../../../src/users/hotpocket/self-signed.ts'
import { Connection } from '../../../src/users/server/connection.ts'
import { echoBackend } from '../../helpers/hotpocket-backend.ts'
import { RawUser, startServer, until } from '../../unit/users/helpers.ts'

/** The server's clock stands still, so the debt of a user only grows, by 20 ms for each message. */
const PER_MINUTE = 3000

async function start(overrides: Parameters<typeof startServer>[0] = {}) {
  const started = await startServer({ now: () => 0, limits: { messagesPerMinute: PER_MINUTE }, ...overrides })
  const rest = vi.spyOn(Connection.prototype, 'rest')
  onTestFinished(async () => {
    rest.mockRestore()
    await started.server.stop()
  })
  return { ...started, pauses: () => rest.mock.calls.map(([ms]) => Math.round(ms / 20)) }
}

describe('a user beyond pubmaxcpm', () => {
  it('is slowed, alone and also on a new connection, and loses no input', async () => {
    const { url, taken, pauses, server } = await start()
    const [eager, calm] = [await RawUser.join(url), await RawUser.join(url)]
    const inputs = Array.from({ length: PER_MINUTE + 3 }, (_, index) => String(index))
    for (const input of inputs) eager.send(input)
    await until(() => taken.length === inputs.length || eager.ws.readyState !== WebSocket.OPEN)
    expect(taken.map(({ content }) => String(content))).toEqual(inputs)
    calm.send('calm')
    await until(() => taken.length === inputs.length + 1)
    expect(pauses()).toEqual([1, 2, 3])
    ;(await RawUser.join(url, eager.keyPair)).send('again')
    await until(() => taken.length === inputs.length + 2)
    expect(pauses()).toEqual([1, 2, 3, 3, 4])
    expect(server.status().closedByCode).toEqual({})
  })

  it('is not read during the pause, even if a shorter pause follows', async () => {
    const { url, taken } = await start({ limits: { messagesPerMinute: 1 } })
    const [eager, calm] = [await RawUser.join(url), await RawUser.join(url)]
    for (const input of ['paid', 'borrowed']) {
      eager.send(input)
      await until(() => String(taken.at(-1)?.content) === input)
    }
    eager.send('unread')
    const [paused] = vi.mocked(Connection.prototype.rest).mock.contexts as Connection[]
    paused?.rest(0)
    await new Promise((resolve) => setTimeout(resolve, 1))
    calm.send('calm')
    const contents = () => taken.map(({ content }) => String(content))
    await until(() => contents().includes('calm'))
    expect(contents()).toEqual(['paid', 'borrowed', 'calm'])
  })

  it('gets a status for every input on the HotPocket port', async () => {
    const protocol = createHotPocketProtocol(echoBackend, new Audience(() => {}))
    const { server, pauses } = await start({ hotPocket: { port: 0, tls: createSelfSigned(), protocol } })
    const socket = new WebSocket(String(server.status().hotPocketAddress).replace('wss', 'ws'))
    const { challenge } = JSON.parse((await once(socket, 'message'))[0])
    const signer = new Signer(createKeyPair())
    const sig = Buffer.from(signer.sign(Buffer.from(challenge))).toString('hex')
    const statuses: string[] = []
    socket.on('message', (data) => statuses.push(JSON.parse(String(data)).status))
    const send = (message: object) => socket.send(JSON.stringify(message))
    send({ type: 'user_challenge_response', pubkey: `ed${signer.publicKey}`, sig, protocol: 'json' })
    const expected = Array<string>(PER_MINUTE + 2).fill('accepted')
    for (const _ of expected) send({ type: 'contract_input', input_container: '{}', sig: 'ab' })
    await until(() => statuses.length === expected.length || socket.readyState !== WebSocket.OPEN)
    expect([statuses, pauses()]).toEqual([expected, [1, 2]])
  })
})

it("a devnet warns once of each default limit that its users pass, and of none that they don't", async () => {
  const listeners: ((line: string) => void)[] = []
  const node = { onLogLine: (listener: (line: string) => void) => void listeners.push(listener) }
  const shown: string[] = []
  warnOfLimits([node, node], (text) => shown.push(text))
  const write = (line: string): void => {
    for (const listener of listeners) listener(line.trimEnd())
  }
  const limits = { messagesPerMinute: PER_MINUTE, messageBytes: 8 << 20 }
  const { url, taken } = await start({ limits, log: pino({}, { write }) })
  const user = await RawUser.join(url)
  const send = async (count: number, bytes: number) => {
    const total = taken.length + count
    for (let sent = 0; sent < count; sent++) user.send(Buffer.alloc(bytes))
    await until(() => taken.length === total)
  }
  await send(1, 6 << 20)
  await send(599, 1)
  expect(shown).toEqual([])
  await send(2, (6 << 20) + 1)
  expect(shown).toEqual([
    expect.stringMatching(/^warning: .*6291456 bytes.*pubmaxsize/),
    expect.stringMatching(/^warning: .*600 messages a minute.*pubmaxcpm/)
  ])
})
