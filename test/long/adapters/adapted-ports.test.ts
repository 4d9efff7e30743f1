/** Where the http adapter finds its server, and how it connects. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'
import { waitUntil } from '../../helpers/wait.ts'

const NEEDS_SANDBOX = skipFor(await findSandboxLack())
const NODE = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'] }
const serve = (port: string, text: string) =>
  `require('http').createServer((_, response) => response.end('${text}')).listen(${port});`

async function answerOf(script: string, options: object = {}, keys: object = {}): Promise<string | undefined> {
  const json = { ...NODE, adapteroptions: { shutdown: false, ...options } }
  const { send } = await openAdapted(json, { 'bin/app.js': script }, keys)
  return (await send(['POST /'])).answers.map(brief)[0]
}

describe("on the sandbox's own loopback, a server", NEEDS_SANDBOX, () => {
  it('keeps its TCP socket, sees agreed source ports, and can bind its port again at once', NEEDS_PYTHON, async () => {
    // This server does not set SO_REUSEADDR.
    const script = `
import http.server, socket, socketserver
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.send_response(200); self.end_headers()
        domain = self.connection.getsockopt(socket.SOL_SOCKET, socket.SO_DOMAIN)
        self.wfile.write(f"{domain} {self.client_address[1]} {self.headers['x-forwarded-for']}".encode())
socketserver.TCPServer(("", 5000), Handler).serve_forever()`
    const adapteroptions = { linger: 0, shutdown: true }
    const json = { adapter: 'http', binary: '/usr/bin/python3', binargs: ['bin/app.py'], adapteroptions }
    const { send } = await openAdapted(json, { 'bin/app.py': script })
    const answers: string[] = []
    for (let ledger = 0; ledger < 2; ledger++) answers.push(...(await send(['POST /', 'POST /'])).answers.map(brief))
    expect(answers).toEqual(Array(4).fill(expect.stringMatching(/^200 2 61[0-5]\d\d 240\.0\.0\.0$/)))
    expect(answers.filter((answer, index) => answer === answers[index + 1])).toEqual([])
  })

  it('gets its requests at PORT, although it has opened another port first', async () => {
    expect(await answerOf(serve('2000', 'metrics') + serve('process.env.PORT', 'app'))).toBe('200 app')
  })

  it('may bind an address that this machine does not have', NEEDS_PYTHON, async () => {
    expect(await answerOf(serve('3000, "192.0.2.7"', 'app'))).toBe('200 app')
    const script = `
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.send_response(200); self.end_headers(); self.wfile.write(b"app")
http.server.HTTPServer(("192.0.2.7", 5000), Handler).serve_forever()`
    const json = {
      adapter: 'http',
      binary: '/usr/bin/python3',
      binargs: ['bin/app.py'],
      adapteroptions: { shutdown: false }
    }
    const { send } = await openAdapted(json, { 'bin/app.py': script })
    expect((await send(['POST /'])).answers.map(brief)).toEqual(['200 app'])
  })

  it('does not start if the port that it opens first is not the lowest', async () => {
    expect(await answerOf(serve('8080', 'app') + serve('3001', 'private'))).toMatch(/^503 .*ports 3001, 8080.*"port"/)
  })

  it('may ask for a privileged port', async () => {
    expect(await answerOf(serve('80', 'app'))).toBe('200 app')
  })
})

describe('a server that opens a further port after its start', skipFor(findTracingLack()), () => {
  const REFUSED = /^50[23] .*ports 3000, 8000.*"port"/
  const later = (port: string) => `${serve('3000', 'first')} setTimeout(() => { ${serve(port, 'second')} }, 2000)`

  it.each([
    ['with no options', { shutdown: undefined }],
    ['if it stays', { linger: 2500 }]
  ])('is refused if that is PORT, %s', async (_, options) => {
    expect(await answerOf(later('process.env.PORT'), options)).toMatch(REFUSED)
  })

  it('is served if the option names its port, or the choice would have been the same', async () => {
    expect(await answerOf(later('process.env.PORT'), { shutdown: undefined, port: 8000 })).toBe('200 second')
    expect(await answerOf(later('9100'), { shutdown: undefined })).toBe('200 first')
  })

  it('serves no more reads once PORT is open, also after a restart', async () => {
    const script = `require('http').createServer(({ url }, response) => {
      if (url === '/open') ${serve('process.env.PORT', 'second')}
      if (url === '/write') require('fs').writeFileSync('data', '')
      response.end('first')
    }).listen(3000)`
    const { read, send } = await openAdapted(NODE, { 'bin/app.js': script })
    await read('GET /open')
    await waitUntil('the refusal', async () => REFUSED.test(brief(await read('GET /'))))
    await send(['POST /write'])
    expect(brief(await read('GET /'))).toMatch(REFUSED)
  })
})

for (const sandbox of ['off', 'on'])
  it(`the option port is awaited with the sandbox ${sandbox}`, sandbox === 'on' ? NEEDS_SANDBOX : {}, async () => {
    const script = `${serve('2000', 'metrics')} setTimeout(() => { ${serve('3000', 'app')} }, 300)`
    expect(await answerOf(script, { port: 3000 }, { sandbox })).toBe('200 app')
  })

it("a server that crashes at its start is marked in the log, and users do not get the server's words", async () => {
  const script = `${serve('3000', '')} setImmediate(() => { throw new Error('no key') })`
  const { send, dir } = await openAdapted(NODE, { 'bin/app.js': script })
  const [answer] = (await send(['POST /'])).answers.map(brief)
  expect(answer).toMatch(/^503 the server ended with 1 before it was ready/)
  expect(answer).not.toContain('no key')
  expect(readFileSync(join(dir, 'log/contract.stderr.log'), 'utf8')).toMatch(/Error: no key.*The start fails/s)
})
