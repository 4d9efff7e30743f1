import { existsSync, mkdirSync, readdirSync, readFileSync, unlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { LedgerBudget } from '../../../src/adapters/budget.ts'
import { parseRequest } from '../../../src/adapters/http/message.ts'
import { WebServer } from '../../../src/adapters/http/server.ts'
import { LedgerServer } from '../../../src/adapters/http/writer.ts'
import { Mirror } from '../../../src/adapters/mirror.ts'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { marks } from '../../../src/sdk/node/marks.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

const OPTIONS = { ...DEFAULT_OPTIONS, data: ['bin/db'] }

async function makeProgram(): Promise<string> {
  const dir = writeTree(await makeTempDir(), { 'bin/a': '', 'bin/b': '', 'bin/c': '' })
  mkdirSync(join(dir, 'state'))
  return dir
}

it("copying bin/ begins only once the request's budget is paused", async () => {
  const dir = await makeProgram()
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(console, 'error').mockImplementation(() => {})
  const wasCopied: boolean[] = []
  vi.spyOn(marks, 'uncounted').mockImplementation((waiting) => {
    wasCopied.push(existsSync(join(dir, 'adapter-program')))
    return waiting
  })
  const server = new LedgerServer(['sh', '-c', 'exit 1'], OPTIONS, join(dir, 'state'), await makeTempDir())
  const response = await server.serve(parseRequest(Buffer.from('POST /')), 'ann', new LedgerBudget(9))
  expect(String(response)).toMatch(/^HTTP 503/)
  expect([wasCopied[0], wasCopied.at(-1)]).toEqual([false, true])
})

it('copying bin/ can be spread over several reads', async () => {
  const dir = await makeProgram()
  const mirror = new Mirror(OPTIONS, join(dir, 'state'), 'mirror')
  const isThere = () => existsSync(join(dir, 'mirror/bin/a')) && existsSync(join(dir, 'mirror/bin/c'))
  expect([mirror.build(0), isThere()]).toEqual([false, false])
  expect([mirror.build(), isThere()]).toEqual([true, true])
})

it('a second start leaves the state as the requests have left it', async () => {
  const dir = writeTree(await makeProgram(), { 'bin/hp-first-data/seeded': 'first' })
  const state = join(dir, 'state')
  const start = (): Mirror => {
    const mirror = new Mirror({ ...OPTIONS, data: ['bin/db', 'bin/seeded', 'bin/uploads/'] }, state, 'mirror')
    mirror.attach(state)
    return mirror
  }
  const mirror = start()
  writeFileSync(join(mirror.bin as string, 'db'), 'made by a request')
  for (const name of ['seeded', 'uploads']) unlinkSync(join(mirror.bin as string, name))
  expect(mirror.collect()).toBeNull()
  const look = () => [readdirSync(state).sort(), readFileSync(join(state, '.hp-first-data'), 'utf8')]
  const before = look()
  start()
  expect(look()).toEqual(before)
  expect(before[0]).toEqual(['.hp-first-data', 'db', 'uploads'])
})

it('a start goes on beyond its limit only while the server computes', async () => {
  async function start(program: string): Promise<boolean> {
    const dir = await makeTempDir()
    const server = new WebServer(['node', '-e', program], dir, dir)
    onTestFinished(() => server.kill())
    return await server.waitForStart(1100)
  }
  const computes = 'while (performance.now() < 3500); require("http").createServer().listen(80)'
  expect(await Promise.all([start(computes), start('setInterval(() => {}, 60_000)')])).toEqual([true, false])
})
