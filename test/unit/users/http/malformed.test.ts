import { expect, it } from 'vitest'
import { head, startHttp } from './helpers.ts'

const POST = 'POST /v1/request'

it.each([
  ['an umlaut in its address', head('GET /v1/read?message=Müller'), '400 refused', 'percent-encode'],
  ['a space in its address', head('GET /v1/read?message=add 5'), '400 refused', 'percent-encode'],
  ['no method', 'hello\n', '400 refused', 'method'],
  ['no host', 'GET /v1/info HTTP/1.1\r\nConnection: close\r\n\r\n', '400 refused', 'Host'],
  ['a space in the name of a header', head('GET /', 'HP User: 1'), '400 refused', 'header'],
  ['two lengths', head(POST, 'Content-Length: 1', 'Content-Length: 2'), '400 refused', 'one Content-Length'],
  ['a broken chunk', `${head(POST, 'Transfer-Encoding: chunked')}xyz\r\n`, '400 refused', 'chunk'],
  ['too long an address', head(`GET /v1/read?message=${'x'.repeat(33_000)}`), '431 refused', 'POST'],
  // The request before the surplus is whole, and may run.
  ['too small a length', `${head(POST, 'Content-Length: 6')}Müllerü`, '400 unknown', 'counts bytes']
])('a request with %s gets a reason', async (_, sent, outcome, words) => {
  const { open, node } = await startHttp()
  const reply = await open(sent).closed
  const { effect, reason } = JSON.parse(reply.slice(reply.indexOf('\r\n\r\n')))
  expect(`${reply.split(' ')[1]} ${effect}`).toBe(outcome)
  expect(reason).toContain(words)
  if (effect === 'refused') expect(node.submitted).toEqual([])
})

it('a malformed request gets its reason after an answered one, and never within a response', async () => {
  const { open } = await startHttp({}, [
    async (exchange) => {
      exchange.begin(200, {})
      await exchange.write(Buffer.from('begun'))
      await new Promise((resolve) => exchange.request.socket.once('close', resolve))
      return true
    }
  ])
  const [answered, begun] = [open(head('GET /v1/info')), open(head('GET /page'))]
  await Promise.all([answered.hear(/"limits"/), begun.hear(/begun/)])
  for (const { socket } of [answered, begun]) socket.write(head('GET /ü'))
  expect(await answered.closed).toContain('percent-encode')
  expect(await begun.closed).not.toContain('percent-encode')
})
