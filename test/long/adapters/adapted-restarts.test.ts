/** What restarts an adapted server, and what does not. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { loadConfig } from '../../../src/config/index.ts'
import { brief, openAdapted, prepareAdapted } from '../../helpers/adapted.ts'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'

const NEEDS_SANDBOX = skipFor(await findSandboxLack())
const SERVER = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], adapteroptions: { shutdown: false } }
const COUNTER = `let count = 0; require('http').createServer((_, response) => response.end(String(++count))).listen(3000)`

it('the clock restarts a server once a day, and every five minutes before wire version 8', async () => {
  const { send, dir } = await openAdapted(SERVER, { 'bin/app.js': COUNTER })
  const countAt = async (minutes: number, more = {}) =>
    (await send(['POST /'], { minutes, ...more })).answers.map(brief)[0]
  const older = { config: { ...(await loadConfig(dir)).consensus, wireVersion: 7 } }
  expect([await countAt(0, older), await countAt(5, older)]).toEqual(['200 1', '200 1'])
  expect([await countAt(6), await countAt(600), await countAt(1440)]).toEqual(['200 1', '200 2', '200 1'])
})

/** It refuses to start beside a pid file, and writes something else on every node. */
const LITTERING = `
const fs = require('fs')
for (const path of ['server.pid', __dirname + '/server.pid', __dirname + '/tmp/pids/server.pid']) fs.writeFileSync(path, '', { flag: 'wx' })
fs.mkdirSync('logs/requests', { recursive: true })
const log = fs.openSync('logs/app', 'a')
require('http').createServer(({ method }, response) => {
  const unique = String(process.hrtime.bigint())
  fs.writeSync(log, unique)
  fs.mkdirSync('logs/requests/' + unique)
  for (const path of ['out', 'out.1', __dirname + '/uploads/cache/' + unique]) fs.writeFileSync(path, unique)
  fs.appendFileSync(__dirname + '/tmp/count', 'x')
  if (method === 'POST') fs.appendFileSync('out.db', 'x')
  response.end(fs.readFileSync(__dirname + '/tmp/count'))
}).listen(3000)`

for (const sandbox of ['off', 'on'])
  it(
    `local files stay out of the state with the sandbox ${sandbox}`,
    sandbox === 'on' ? NEEDS_SANDBOX : {},
    async () => {
      const inBin = ['bin/server.pid', 'bin/tmp', 'bin/tmp/pids/', 'bin/uploads/cache/']
      const local = ['state/server.pid', 'state/logs/', 'state/out', ...inBin]
      const json = { ...SERVER, data: ['bin/uploads/'], adapteroptions: { shutdown: false, local } }
      const { send, read, dir, fileOf } = await openAdapted(
        json,
        { 'bin/app.js': LITTERING, 'bin/tmp/count': '-' },
        { sandbox }
      )
      const post = async (more = {}) => (await send(['POST /'], more)).answers.map(brief)[0]
      expect([await post(), await post(), await post({ renews: 'common' })]).toEqual(['200 -x', '200 -xx', '200 -x'])
      const kept = ['.hp-first-data', 'logs', 'logs/requests', 'out.db', 'uploads', 'uploads/cache']
      const paths = readdirSync(join(dir, 'state'), { recursive: true }).filter((path) => path !== '.hp-times')
      expect([paths.sort(), fileOf('out.db')]).toEqual([kept, 'xxx'])
      expect([await read('GET /'), await read('GET /')].map(brief)).toEqual(['200 -x', '200 -xx'])
    }
  )

const PYTHON = { adapter: 'http', binary: '/usr/bin/python3', binargs: ['bin/app.py'] }
const MODULES = {
  'bin/package/library.py': 'VALUE = 7',
  'bin/unused.py': 'this is no Python',
  'bin/app.py': `
import http.server, sys
compiled = []
sys.addaudithook(lambda event, args: event == "compile" and "library" in str(args[1]) and compiled.append(1))
from package import library
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers()
        self.wfile.write(b"%d %d" % (library.VALUE, len(compiled)))
http.server.HTTPServer(("", 5000), Handler).serve_forever()`
}

it.each([[[]], [['bin/db']]])('a Python server with the data %j compiles no module', NEEDS_PYTHON, async (data) => {
  const { send, read } = await openAdapted({ ...PYTHON, data }, MODULES)
  expect([...(await send(['GET /'])).answers, await read('GET /')].map(brief)).toEqual(['200 7 0', '200 7 0'])
})

it('the bytecode is the same in each build, and can be left out', NEEDS_PYTHON, async () => {
  const build = async (bytecode: boolean) => {
    const { contract, project } = await prepareAdapted({ ...PYTHON, adapteroptions: { bytecode } }, MODULES)
    const dir = join(project, 'node')
    await contract.install(dir)
    const paths = readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.pyc'))
    return paths.map((path) => readFileSync(join(dir, path), 'hex'))
  }
  const first = await build(true)
  expect([first.length, await build(true), await build(false)]).toEqual([1, first, []])
})
