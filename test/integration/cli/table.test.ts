import { execFile, spawnSync } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { pino } from 'pino'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { formatFields } from '../../../src/cli/terminal/output.ts'
import { type Column, formatTable } from '../../../src/cli/terminal/table.ts'
import { createContractDir } from '../../../src/config/index.ts'
import {
  type AdminServer,
  type AdminSource,
  createAdminServer,
  type PeerRow
} from '../../../src/operator/admin-api/index.ts'
import { needs } from '../../helpers/needs.ts'
import { BIN, runCli } from '../../unit/cli/run-cli.ts'
import { ABSENT_PEER, createFakeSource, HASH, KEY, STATUS } from '../../unit/operator/admin-api/fake-source.ts'

vi.setConfig({ testTimeout: 60_000 })

const run = promisify(execFile)
const hasScript = spawnSync('script', ['--version']).status === 0

interface Row {
  key: string
  size: number
  text: string
}

const ROWS: Row[] = [
  { key: 'a'.repeat(64), size: 12, text: 'the node did not answer in time' },
  { key: 'b'.repeat(64), size: 3456, text: `/${'long'.repeat(20)}` }
]
const COLUMNS: Column<Row>[] = [
  { title: 'key', value: ({ key }) => key, short: ({ key }) => `${key.slice(0, 6)}\u2026` },
  { title: 'size', value: ({ size }) => String(size), right: true, spare: 1 },
  { title: 'text', value: ({ text }) => text, wraps: true }
]

const widthOf = (text: string): number => Math.max(...text.split('\n').map((line) => line.length))

describe('a table', () => {
  it('is whole where nobody has a terminal', () => {
    const [head, first] = formatTable(ROWS, COLUMNS, null).split('\n')
    expect(head).toBe(`key${' '.repeat(61)}  size  text`)
    expect(first).toBe(`${'a'.repeat(64)}    12  the node did not answer in time`)
  })

  it('is whole where the terminal has room for it', () => {
    expect(formatTable(ROWS, COLUMNS, 300)).toContain(ROWS[1]?.text)
    expect(formatTable(ROWS, COLUMNS, 300)).toContain(ROWS[0]?.key)
  })

  it.each([100, 60, 40, 30])('is no wider than a terminal of %i', (terminal) => {
    const table = formatTable(ROWS, COLUMNS, terminal)
    expect(widthOf(table)).toBeLessThanOrEqual(terminal)
    expect(table).toContain('aaaaaa\u2026')
    expect(table.includes('Columns that do not fit')).toBe(terminal < 40)
    // A long word is broken, and nothing of it is lost.
    const last = table.split('\n').map((line) => line.split('\u2502').at(-2)?.trim() ?? '')
    expect(last.join('')).toContain(ROWS[1]?.text)
  })

  it('breaks long fields between words, and below themselves', () => {
    const fields: [string, string][] = [['a name', `one two three ${HASH}`]]
    expect(formatFields(fields, 18)).toBe(`a name  one two\n        three\n        ${HASH}`)
    expect(formatFields(fields, null)).toBe(`a name  one two three ${HASH}`)
  })
})

describe('in a terminal of 80 columns', needs('the program script', hasScript), () => {
  let base: string
  let dir: string
  let server: AdminServer

  beforeAll(async () => {
    base = await mkdtemp(join(tmpdir(), 'hp-table-'))
    dir = join(base, 'node')
    await createContractDir(dir)
    const peer: PeerRow = {
      ...ABSENT_PEER,
      connected: true,
      transport: 'ws',
      address: `/ip4/203.0.113.77/tcp/22860/ws/p2p/12D3KooW${'x'.repeat(44)}`,
      agent: 'hp-p2p/0.1.0',
      connectedSinceMs: 1_700_000_000_000,
      lastError: 'the connection was closed because the other side did not answer three pings in a row',
      unreached: [KEY]
    }
    const warnings = ['peerport and tcpport are off: no peer can dial this node, unless others relay for it']
    const check = { name: 'ports', state: 'warning' as const, found: `${warnings[0]}`, advice: `${peer.lastError}` }
    const source: AdminSource = {
      ...createFakeSource(),
      peers: () => [peer, peer],
      status: () => ({ ...STATUS, warnings }),
      doctor: async () => ({ running: true, checks: [check] })
    }
    server = await createAdminServer({ dir, source, log: pino({ level: 'silent' }) })
  })
  afterAll(async () => {
    await server.stop()
    await rm(base, { recursive: true, force: true })
  })

  it.each(['peers', 'status', 'unl ls', 'config ls', 'ledger ls', 'doctor'])('%s fits', async (command) => {
    const words = [process.execPath, BIN, ...command.split(' '), dir]
    const { stdout } = await run('script', ['-qec', `stty cols 80; ${words.join(' ')}`, '/dev/null'])
    const shown = stdout.replaceAll('\r', '')
    expect(shown.length).toBeGreaterThan(100)
    expect(shown.split('\n').filter((line) => line.length > 80)).toEqual([])
    // A pipe gets at least as much, and every row in one line.
    const piped = await runCli([...command.split(' '), dir])
    expect(piped.out).not.toMatch(/\u2502|Columns that do not fit/)
    expect(piped.out.split('\n').length).toBeLessThanOrEqual(shown.split('\n').length)
  })
})
