import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { pino } from 'pino'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { createLogger, createNodeLogger } from '../../../src/cli/terminal/log.ts'
import { formatJson, printable } from '../../../src/cli/terminal/output.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { type AdminServer, createAdminServer } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { ABSENT_PEER, createFakeSource, HASH, KEY, STATUS, viewOf } from '../operator/admin-api/fake-source.ts'

/** It would clear the screen and set the window's title. One control follows a backslash. */
const FOREIGN = 'é\u009b2J\\\u009d0;title\u009c\u007f\u0085\u2028\u2029\u202e\u2067\u001b[2J😀'

const onPeers = vi.fn()
let base: string
let dir: string
let server: AdminServer

beforeAll(async () => {
  base = await mkdtemp(join(tmpdir(), 'hp-json-'))
  dir = join(base, 'node')
  await callCli(['new', dir])
  await mkdir(join(dir, 'log'), { recursive: true })
  await writeFile(join(dir, 'log', 'contract.stdout.log'), `${FOREIGN}\n`)
  const input = { id: HASH, bytes: 6, encoding: 'text' as const, preview: FOREIGN }
  const later = {
    listed: [{ bytes: 7, encoding: 'text' as const, preview: 'pay 1', isCut: true as const }],
    notListed: 2
  }
  const userList = [{ key: KEY, inputs: 4, inputBytes: 6, firstInputs: [{ ...input, later }] }]
  const outputs = { users: 1, bytes: 6, firstOutputs: [{ ...input, user: KEY }], hasMore: true as const }
  const source = createFakeSource({
    status: () => ({ ...STATUS, contractId: FOREIGN }),
    peers: () => {
      onPeers()
      return [{ ...ABSENT_PEER, agent: FOREIGN }]
    },
    ledger: async () => ({ ...viewOf(1), userList, outputs })
  })
  server = await createAdminServer({ dir, source, log: pino({ level: 'silent' }) })
})

afterAll(async () => {
  await server.stop()
  await rm(base, { recursive: true, force: true })
})

/** Expects that a JSON text has no control character but line breaks, and still holds the foreign text. */
function expectHarmless(json: string): void {
  for (const line of json.split('\n')) expect(line).toBe(printable(line))
  expect(JSON.stringify(JSON.parse(json))).toContain(JSON.stringify(FOREIGN))
}

it('JSON escapes every character that plain output escapes, in names and values', () => {
  const all = Array.from({ length: 0x10000 }, (_, code) => String.fromCharCode(code)).join('')
  const json = formatJson({ [all]: [all] })
  expect(json === printable(json)).toBe(true)
  expect(JSON.parse(json)[all][0] === all).toBe(true)
  expect(formatJson('é ß 漢 😀')).toBe('"é ß 漢 😀"')
})

it.each([
  ["a contract's log", ['logs'], ['--contract']],
  ["a user's input", ['ledger', 'show'], ['1']],
  ["a peer's software", ['peers'], []],
  ["a founder's contract id", ['status'], []]
])('--json shows %s without control characters', async (_what, command, args) => {
  expectHarmless((await callCli([...command, dir, ...args, '--json'])).stdout)
})

it('ledger show marks all that it leaves out', async () => {
  const { stdout } = await callCli(['ledger', 'show', dir, '1'])
  expect(stdout).toMatch(
    /"pay 1"…\s+and 2 more requests, not shown\s+and 3 more inputs, not shown.*and more, not shown/s
  )
})

it('peers --watch --json prints its lines without control characters', async () => {
  const before = process.listeners('SIGINT')
  // The watch is interrupted once it has asked for the peers, and still prints that answer.
  onPeers.mockImplementationOnce(() => {
    for (const listener of process.listeners('SIGINT')) if (!before.includes(listener)) listener('SIGINT')
  })
  expectHarmless((await callCli(['peers', dir, '--json', '--watch'])).stdout)
})

it("a node's JSON log has no control characters, on stdout and in its file", async () => {
  const out = new PassThrough({ encoding: 'utf8' })
  createLogger('info', out as unknown as NodeJS.WriteStream, 'json').info({ agent: FOREIGN }, FOREIGN)
  expectHarmless(out.read())

  const config = await loadConfig(dir, { checkFiles: false })
  // The logger takes over the error listeners of its stdout, so it must not get the real one.
  const stdout = vi.spyOn(process, 'stdout', 'get').mockReturnValue(out as unknown as typeof process.stdout)
  const log = createNodeLogger(config, {})
  stdout.mockRestore()
  log.warn(FOREIGN)
  expectHarmless(out.read())
  expectHarmless(await readFile(join(dir, 'log', 'node.log'), 'utf8'))
})
