/** With no options, a server gives the answers that it gives alone. */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { findInPath } from '../../../src/base/util/executable.ts'
import { brief, openAdapted } from '../../helpers/adapted.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON, needs, skipFor } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { needsLanguage } from '../../helpers/projects.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'

const NEEDS_SANDBOX = skipFor(await findSandboxLack())
const REFUSAL = /^503 .*take every caller for a local one.*"localproxy": true/
const open = (binary: string, code: string, adapteroptions = {}, keys = {}) =>
  openAdapted({ adapter: 'http', binary, binargs: ['bin/app'], adapteroptions }, { 'bin/app': code }, keys)

/** @param code defines `answer`, which gets the request */
const pythonServer = (code: string) => `
import http.server, os, sqlite3
${code}
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        text = answer(self)
        self.send_response(200); self.end_headers(); self.wfile.write(str(text).encode())
    do_POST = do_GET
http.server.HTTPServer(("", 8000), Handler).serve_forever()`

describe('a page', NEEDS_PYTHON, () => {
  it.for(['DELETE', 'WAL'])('shows a new row although the server caches rows, in the mode %s', async (mode) => {
    const code = `
db, cache, pages = sqlite3.connect("shop.db", isolation_level=None), {}, []
db.executescript("PRAGMA journal_mode=${mode}; CREATE TABLE IF NOT EXISTS price(item PRIMARY KEY, euros)")
def answer(request):
    if request.command == "POST": return db.execute("REPLACE INTO price VALUES ('tea', ?)", [request.path[1:]]) and ""
    if not cache: cache["tea"] = db.execute("SELECT euros FROM price").fetchone()[0]
    pages.append(1)
    return "%s, page %d" % (cache["tea"], len(pages))`
    const { send, read } = await open('python3', pythonServer(code))
    for (const price of [5, 9]) {
      await send([`POST /${price}`])
      // Reading alone restarts nothing.
      for (const page of [1, 2]) expect(brief(await read('GET /'))).toBe(`200 ${price}, page ${page}`)
    }
  })

  it('takes a ledger for its line in a log, and for a file in a cache', async () => {
    const code = `
def answer(request):
    if request.path == "/audit": return open("audit.log").read()
    if request.path == "/download": return open("audit.log", "a").write("downloaded")
    if os.path.exists("cache/1f"): return "used"
    os.mkdir("cache"); open("cache/1f", "w")
    return "redeemed"`
    const { send, read } = await open('python3', pythonServer(code))
    for (const message of ['GET /download', 'GET /voucher']) {
      expect(await read(message)).toContain('hp-adapter: writes')
      await send([message])
    }
    expect([await read('GET /audit'), await read('GET /voucher')].map(brief)).toEqual(['200 downloaded', '200 used'])
  })
})

describe('a server sees its caller', NEEDS_SANDBOX, () => {
  const NODE = "require('http').createServer(({ socket }, response) => response.end(socket.remoteAddress)).listen(8000)"
  const PYTHON = pythonServer('answer = lambda request: request.client_address[0]')
  const perlAt = (host: string) => `use IO::Socket::IP;
my $server = IO::Socket::IP->new(LocalHost => '${host}', LocalPort => 8000, Listen => 9, ReuseAddr => 1) or die;
while (my $peer = $server->accept) {
  while (<$peer>) { print($peer "HTTP/1.0 200 OK\\r\\n\\r\\n", $peer->peerhost), last if /^\\r$/ }
}`
  const seenBy = async (...given: Parameters<typeof open>) => {
    const { send, read } = await open(...given)
    return [...(await send(['POST /'])).answers, await read('GET /')].map((answer) => brief(answer).slice(4))
  }
  const REMOTE = ['192.88.99.1', '192.88.99.1']

  it.for([{}, { sandbox: 'off' }])('at a remote address in Node.js and Python, with %j', NEEDS_PYTHON, async (keys) => {
    expect(await seenBy('node', NODE, {}, keys)).toEqual(REMOTE)
    expect(await seenBy('python3', PYTHON, {}, keys)).toEqual(REMOTE)
  })

  const HAS_PERL = spawnSync('/usr/bin/perl', ['-MIO::Socket::IP', '-e1']).status === 0
  const NEEDS_PERL = needs('perl', HAS_PERL)
  it('at a remote address in any other language', NEEDS_PERL, async () => {
    expect(await seenBy('/usr/bin/perl', perlAt('127.0.0.1'))).toEqual(REMOTE)
    expect(await seenBy('/usr/bin/perl', perlAt('::1'))).toEqual(['64:ff9b::c058:6301', '64:ff9b::c058:6301'])
  })

  it('at a remote address where a security policy grants no capabilities in the sandbox', NEEDS_PERL, async () => {
    const folder = await makeTempDir()
    const bwrap = findInPath('bwrap', process.env.PATH ?? '')
    writeFileSync(`${folder}/bwrap`, `#!/bin/bash\nexec ${bwrap} "\${@/--cap-add/--cap-drop}"\n`, { mode: 0o755 })
    vi.stubEnv('PATH', `${folder}:${process.env.PATH}`)
    onTestFinished(() => void vi.unstubAllEnvs())
    const { send, node } = await open('/usr/bin/perl', perlAt('127.0.0.1'))
    expect((await send(['POST /'])).answers.map(brief)).toEqual(['200 192.88.99.1'])
    expect(node.runner.starts.method).toBe('single-use')
  })

  it('at an address that is none of its own', async () => {
    const code = NODE.replace('socket.remoteAddress', "JSON.stringify(require('os').networkInterfaces())")
    for (const addresses of await seenBy('node', code)) {
      expect(addresses).toContain('127.0.0.1')
      expect(addresses).not.toMatch(/192\.88|64:ff9b/)
    }
  })

  it('or does not start without a sandbox', NEEDS_PERL, async () => {
    const code = perlAt('127.0.0.1').replace('8000', `$ENV{PORT} == 8000 ? ${await findFreePort()} : $ENV{PORT}`)
    const { send, read } = await open('/usr/bin/perl', code, {}, { sandbox: 'off' })
    for (const answer of [...(await send(['POST /'])).answers, await read('GET /')])
      expect(brief(answer)).toMatch(REFUSAL)
  })

  it('at a remote address or not at all, while older nodes may run beside it', NEEDS_PERL, async () => {
    const answersOf = async (...given: Parameters<typeof open>) => {
      const { send, node } = await open(...given)
      const before = await send(['POST /'], { config: { ...node.config.consensus, wireVersion: 10 } })
      const after = await send(['POST /'], { continues: true })
      return [...before.answers, ...after.answers].map(brief)
    }
    const SEEN = '200 192.88.99.1'
    expect(await answersOf('node', NODE)).toEqual([SEEN, SEEN])
    expect(await answersOf('/usr/bin/perl', perlAt('127.0.0.1'))).toEqual([expect.stringMatching(REFUSAL), SEEN])
  })

  it('on the loopback with `localproxy`', NEEDS_PYTHON, async () => {
    expect(await seenBy('node', NODE, { localproxy: true })).toEqual(['127.0.0.1', '127.0.0.1'])
    expect(await seenBy('python3', PYTHON, { localproxy: true })).toEqual(['127.0.0.1', '127.0.0.1'])
  })
})

describe('a server in Go', { ...needsLanguage('go'), timeout: 300_000 }, () => {
  it('runs, and keeps what it saves by a timer, or when it is stopped', NEEDS_SANDBOX, async () => {
    const { send, read } = await openAdapted(
      { adapter: 'http', build: ['go', 'build', '-o', 'bin/app', 'main.go'], binary: 'bin/app' },
      { 'main.go': readFileSync('test/fixtures/world/late-saves.go', 'utf8') }
    )
    for (const path of ['/late1', '/stop', '/late2']) await send([`POST ${path}`])
    expect(brief(await read('GET /'))).toBe('200 /late1/stop/late2')
  })
})
