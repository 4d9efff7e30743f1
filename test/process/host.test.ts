import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { findFreeRow } from '../helpers/ports.ts'

const HOST_PROGRAM = fileURLToPath(new URL('../fixtures/host/host.mjs', import.meta.url))

let folder: string
/** What each step of the host program has changed in its globals, built-in modules, prototypes and listeners. */
let changes: Record<string, string[]>

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'hp-host-'))
  const first = await findFreeRow(4)
  const ports = [0, 1, 2, 3].map((offset) => String(first + offset))
  const { stdout } = await promisify(execFile)(process.execPath, [HOST_PROGRAM, folder, ...ports], { timeout: 80_000 })
  changes = JSON.parse(stdout.trim().split('\n').at(-1) as string)
})

afterAll(() => rm(folder, { recursive: true, force: true }))

it.each(['hp-p2p', 'hp-p2p/client', 'hp-p2p/contract'])('importing %s changes nothing of the host', (entry) => {
  expect(changes[entry]).toEqual([])
})

it('nodes that have run leave only the listener that keeps SIGUSR1 from opening a debugger', () => {
  expect(changes.nodes).toEqual(['process on SIGUSR1'])
})

it('the host program notices a replaced function, a patched prototype and a listener', () => {
  expect(changes.control?.sort()).toEqual([
    'os.networkInterfaces',
    'process on SIGUSR2',
    'ws.Server.prototype.handleUpgrade'
  ])
})
