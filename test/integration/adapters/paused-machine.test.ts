import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { exchange } from '../../../src/adapters/http/exchange.ts'
import { parseRequest } from '../../../src/adapters/http/message.ts'
import { WebServer } from '../../../src/adapters/http/server.ts'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { StdioAdapter } from '../../../src/adapters/stdio/adapter.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'
import { waitUntil } from '../../helpers/wait.ts'

const TIMEOUT_MS = 8000
const SLOW_SERVER = `
  const poll = setInterval(() => fs.existsSync('resumed') && clearInterval(poll) + listen(), 20)
  const listen = () => http.createServer().listen(process.env.HP_SOCKET)
  fs.writeFileSync('starting', '')`

it('a pause that is longer than the timeout fails no command, no exchange and no start of a server', async () => {
  const dir = await makeTempDir()
  const state = writeTree(join(dir, 'state'), { a: '' })
  const server = new WebServer([process.execPath, '-e', SLOW_SERVER], state, dir)
  onTestFinished(() => server.kill())
  await waitUntil('the server', () => existsSync(join(state, 'starting')))
  const path = join(dir, 'socket')
  const held = createServer({ requireHostHeader: false }).listen(path)
  onTestFinished(() => void held.close())

  const adapter = new StdioAdapter(['sh'], { ...DEFAULT_OPTIONS, timeout: TIMEOUT_MS / 1000 }, state)
  const bytes = Buffer.from(': > began; until [ -e resumed ]; do sleep 0.05; done; echo done')
  const results = Promise.all([
    adapter.handle({ user: 'ann', bytes, readOnly: false }, { time: 1, hash: 'ab' }).catch(String),
    exchange({ path }, parseRequest(Buffer.from('GET /')), TIMEOUT_MS),
    server.waitUntilListening(TIMEOUT_MS)
  ])
  const [, response] = (await once(held, 'request')) as [unknown, ServerResponse]
  await waitUntil('the command', () => existsSync(join(state, 'began')))
  // To the adapter, this is a pause: its clock goes on, and none of its code runs.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TIMEOUT_MS)
  await delay(50)
  writeFileSync(join(state, 'resumed'), '')
  response.end()
  expect(await results).toMatchObject(['done\n', { status: 200 }, true])
}, 120_000)
