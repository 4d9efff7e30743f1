import { expect, it, onTestFinished } from 'vitest'
import type { Webhook } from '../../../../src/users/integrations/types.ts'
import { Delivery } from '../../../../src/users/webhooks/delivery.ts'
import { CALL_LIMITS, Receiver } from '../../../../src/users/webhooks/receiver.ts'
import { DeliveryError } from '../../../../src/users/webhooks/types.ts'
import { startReceiver } from '../../../helpers/webhook-receiver.ts'

const IN_PATH = 'bot17:the-key_in-the-path-of-the-url'
const KEY = 'sk_the-key-of-the-firm'

async function prepare(
  settings: Partial<Webhook>,
  status: number,
  body = 'no',
  value: unknown = { path: 'pay', form: { a: 1 } }
) {
  const server = await startReceiver()
  server.respond = (response) => response.writeHead(status).end(body)
  const webhook: Webhook = {
    ...{ url: `${server.url}/${IN_PATH}`, topics: ['*'], method: 'POST', headers: { authorization: `Bearer ${KEY}` } },
    ...{ reply: true, secret: `whsec_${'A'.repeat(32)}`, afterSeq: 0, ...settings }
  }
  const receiver = new Receiver(webhook, { ...CALL_LIMITS, discardMs: 20_000 })
  onTestFinished(() => receiver.close())
  const [replies, faults]: [object[], string[]] = [[], []]
  const replier = {
    hasReplied: async () => replies.length > 0,
    reply: async (_: unknown, message: Uint8Array) => {
      if (faults.length > 0) throw new DeliveryError(faults.shift() as string, '')
      replies.push(JSON.parse(String(message).slice('reply '.length)))
      return null
    }
  }
  const event = { id: 'evt_1_2_3', topic: 'a', value: Buffer.from(JSON.stringify(value)), seq: 1, index: 3, timeMs: 2 }
  const delivery = new Delivery(webhook, { ...event, isAddressed: true }, receiver, webhook.reply ? replier : null)
  return { server, replies, faults, delivery, attempt: () => delivery.attempt(new AbortController().signal) }
}

it.each([200, 400, 402, 404, 410, 422])("an API's %i becomes the reply, after a single call", async (status) => {
  const { attempt, server, replies, faults } = await prepare({ api: true }, status)
  faults.push('reply_timeout')
  await expect(attempt()).rejects.toMatchObject({ code: 'reply_timeout' })
  await attempt()
  expect(replies).toMatchObject([{ status, body: 'no', value: { path: 'pay' } }])
  const headers = { 'idempotency-key': 'evt_1_2_3', 'content-type': 'application/x-www-form-urlencoded' }
  expect(server.got).toMatchObject([{ url: `/in/${IN_PATH}/pay`, body: 'a=1', headers }])
})

it.each([307, 401, 403, 408, 429, 500])("an API's %i is tried again", async (status) => {
  await expect((await prepare({ api: true }, status)).attempt()).rejects.toMatchObject({ code: `status_${status}` })
})

it('waits out a conflict, but not for ever', async () => {
  const { attempt, replies } = await prepare({ api: true }, 409)
  for (let count = 0; count < 8; count++) await expect(attempt()).rejects.toThrow('409')
  await attempt()
  expect(replies).toMatchObject([{ status: 409 }])
})

it('gives up no event of a plain webhook, nor for a dead URL of which no contract would hear', async () => {
  const plain = await prepare({}, 402)
  await expect(plain.attempt()).rejects.toThrow('402')
  expect(plain.server.got[0]?.headers).not.toHaveProperty('idempotency-key')
  await expect((await prepare({ api: true, reply: false }, 404, '', { json: 1 })).attempt()).rejects.toThrow('404')
})

it('makes no call for an invalid event, or one whose reply has run', async () => {
  const invalid = await prepare({ api: true }, 200, '', { path: '../refunds' })
  expect(await invalid.attempt()).toMatchObject({ rejection: { code: 'invalid_call' } })
  expect(invalid.replies).toMatchObject([{ status: 0, error: expect.stringContaining('"path"') }])
  const answered = await prepare({ api: true }, 200)
  answered.replies.push({})
  await answered.attempt()
  expect([invalid.server.got, answered.server.got]).toEqual([[], []])
})

it.each<[string, Partial<Webhook>, string, string[]]>([
  ['too_large', {}, 'x'.repeat(70_000), []],
  ['too_large', { api: true }, 'x'.repeat(700_000), []],
  ['too_large', {}, 'more than this node takes', ['reply_too_large']],
  ['secret', { api: true }, `you are ${KEY}`, []]
])('leaves out a body (%s, %j), and does not call again', async (omitted, settings, body, failures) => {
  const { attempt, server, replies, faults } = await prepare(settings, 201, body)
  faults.push(...failures)
  await attempt()
  expect([replies, server.got.length]).toMatchObject([[{ status: 201, omitted }], 1])
  expect(replies[0]).not.toHaveProperty('body')
})

it("shows the start of an error as one line, without the webhook's secrets", async () => {
  const { attempt, delivery } = await prepare(
    {},
    500,
    `\x1b[2J<b>ü\r\n\u202e${KEY} /in/${IN_PATH} ${'x'.repeat(99_000)}`
  )
  await expect(attempt()).rejects.toThrow(/500$/)
  expect(delivery.seen.excerpt).toMatch(/^\[2J<b>ü \*\*\* \*\*\* x{284}…$/)
})

it("keeps a key in the URL's path out of the reply to an error", async () => {
  const { attempt, replies } = await prepare({ api: true }, 404, `Cannot POST /in/${encodeURIComponent(IN_PATH)}/pay`)
  await attempt()
  expect(replies).toMatchObject([{ status: 404, omitted: 'secret' }])
})
