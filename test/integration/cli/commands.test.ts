import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, existsSync, openSync } from 'node:fs'
import { chmod, cp, lstat, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { pino } from 'pino'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { loadConfig } from '../../../src/config/index.ts'
import { type AdminServer, createAdminServer } from '../../../src/operator/admin-api/index.ts'
import { NEEDS_LINUX, needs } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { BIN, callCli, finishCli, runCli, startCli } from '../../unit/cli/run-cli.ts'
import { ABSENT_PEER, createFakeSource, HASH, STATUS, TIP, viewOf } from '../../unit/operator/admin-api/fake-source.ts'

vi.setConfig({ testTimeout: 60_000 })

const COMMANDS = [
  'new',
  'rekey',
  'forget-votes',
  'recover',
  'run',
  'stop',
  'logs',
  'console',
  'completion',
  'id',
  'status',
  'health',
  'peers',
  'peers connect',
  'peers name',
  'peers ban',
  'peers unban',
  'ping',
  'unl ls',
  'unl add',
  'unl remove',
  'config ls',
  'config set',
  'doctor',
  'ledger ls',
  'ledger show',
  'ledger verify',
  'check',
  'replay',
  'verify',
  'client',
  'devnet'
]

let base: string
let dir: string
let server: AdminServer | null = null

beforeEach(async () => {
  base = await mkdtemp(join(tmpdir(), 'hp-cli-'))
  dir = join(base, 'node')
})

afterEach(async () => {
  await server?.stop()
  server = null
  await rm(base, { recursive: true, force: true })
})

async function startAdmin(source = createFakeSource()): Promise<void> {
  await callCli(['new', dir])
  server = await createAdminServer({ dir, source, log: pino({ level: 'silent' }) })
}

describe('help', () => {
  it('lists every command', async () => {
    const { code, out, err } = await runCli(['--help'])
    expect([code, err]).toEqual([0, ''])
    for (const command of COMMANDS) expect(out).toContain(`\n  ${command.split(' ')[0]} `)
  })

  it.each(COMMANDS)('%s has its own with an example', async (command) => {
    const { code, out, err } = await callCli([...command.split(' '), '--help'])
    expect([code, err]).toEqual([0, ''])
    expect(out).toMatch(/^Usage: hp-p2p /)
    expect(out).toMatch(/\nExample:\n {2}\S/)
  })

  it('prints the version', async () => {
    const { version } = JSON.parse(await readFile('package.json', 'utf8')) as { version: string }
    expect(await runCli(['--version'])).toEqual({ code: 0, out: `${version}\n`, err: '' })
  })
})

describe('wrong usage is one line and exit code 2', () => {
  // A node in the developer's checkout must not become the default directory.
  beforeEach(() => {
    vi.stubEnv('HP_P2P_DIR', '')
    const cwd = vi.spyOn(process, 'cwd').mockReturnValue(base)
    return () => cwd.mockRestore()
  })

  it.each([
    [['frobnicate'], /unknown command 'frobnicate'/],
    [['stauts', 'x'], /unknown command 'stauts' \(Did you mean status\?\)/],
    [['start', 'x'], /unknown command 'start': `hp-p2p run` starts a node/],
    [['validators'], /unknown command 'validators': `hp-p2p unl` lists/],
    [['restart', 'x'], /unknown command 'restart': use `hp-p2p stop`, and then `hp-p2p run`/],
    [['new'], /missing required argument 'dir'/],
    [['new', 'a', 'b'], /too many arguments/],
    [['new', 'a', '--pubport', '80x'], /--pubport.*'80x' is invalid\. It must be a whole number from 0 to 65535/],
    [['new', 'a', '--pubport', '70000'], /--pubport.*'70000' is invalid/],
    [['status', 'a', '--jsn'], /unknown option '--jsn' \(Did you mean --json\?\)/],
    [['ledger', 'ls', 'a', '--count', '0'], /--count.*'0' is invalid/],
    [['unl', 'add'], /missing required argument 'dir'/],
    [['unl', 'add', 'a', 'b'], /"b" is not a public key \(64 hex digits\)/],
    [['unl', 'remove', 'ab'.repeat(32)], /the node directory is missing/],
    [['unl', 'remove', ` ${'ab'.repeat(32)} `], /the node directory is missing/],
    [['client', 'localhost', '--recovery', ` ${'ab'.repeat(32)} `], /"localhost" is not the address/],
    [['unl', 'add', '--wait', 'a', 'ab'.repeat(32)], /--wait.*'a' is invalid.*Put --wait at the end/],
    [['config', 'set', 'a'], /directory, name and value are needed/],
    [['config', 'set', 'a', 'roundtime'], /directory is missing.*set <dir\.\.\.> <name> <value>/],
    [['config', 'set', 'a', 'rountime', '5'], /unknown name "rountime": did you mean "roundtime"\?/],
    [['config', 'set', 'a', 'frobs', '5'], /unknown name "frobs": one of roundtime, minroundtime/],
    [
      ['config', 'set', 'a', 'roundtime', '0'],
      /roundtime must be a number of milliseconds from 1 to 3600000; it is "0"/
    ],
    [['config', 'set', 'a', 'threshold', '66.7'], /threshold must be a percentage from 67 to 100; it is "66.7"/],
    [['peers', 'ban', 'a', 'b', '--seconds', '0'], /--seconds.*'0' is invalid/],
    [['ping', 'a', 'b', '--count', '101'], /--count.*'101' is invalid/],
    [['ledger', 'show', 'first', 'a'], /"first" is not a ledger: give its number/],
    [['peers', 'connect', 'a', 'somewhere'], /"somewhere" is not a node address: `hp-p2p id` on that node prints/],
    [['join', 'a', 'b:1', '--history', '15'], /--history.*number of ledgers from 16 to/],
    [['client', 'localhost'], /"localhost" is not the address of a node: write it like ws:/],
    [['client', 'ws://localhost', '--send', 'a', '--lines'], /--send and --lines cannot be used together/],
    [['client', 'ws://localhost', '--timeout', '-1'], /--timeout/],
    [['devnet', '-n', '0'], /--nodes.*'0' is invalid/]
  ])('%j', async (args, words) => {
    const { code, out, err } = await callCli(args)
    expect(code).toBe(2)
    expect(out).toBe('')
    expect(err).toMatch(/^hp-p2p: [^\n]+\n$/)
    expect(err).toMatch(words)
  })

  it('prints the help when there is no command', async () => {
    const { code, err } = await runCli([])
    expect(code).toBe(2)
    expect(err).toMatch(/^Usage: hp-p2p/)
  })
})

describe('new, rekey and id', () => {
  it('makes a directory, names it, gives a copy new keys', async () => {
    const made = await runCli([
      'new',
      dir,
      '--binary',
      process.execPath,
      '--binargs',
      'a b',
      '--pubport',
      '1234',
      '--json'
    ])
    expect([made.code, made.err]).toEqual([0, ''])
    const id = JSON.parse(made.out) as { publicKey: string; peerId: string }
    expect(id.publicKey).toMatch(/^[0-9a-f]{64}$/)
    expect(id.peerId).toMatch(/^12D3KooW/)
    expect((await stat(join(dir, 'cfg', 'hp.cfg'))).mode & 0o777).toBe(0o600)
    const config = await loadConfig(dir)
    expect([config.contract.args, config.users.port]).toEqual([['a', 'b'], 1234])

    const shown = JSON.parse((await callCli(['id', dir, '--json'])).out) as Record<string, unknown>
    expect(shown).toMatchObject({ publicKey: id.publicKey, peerId: id.peerId, contractId: 'hotpocket' })
    expect(shown.networkId).toMatch(/^[0-9a-f]{64}$/)
    expect(shown.multiaddrs).toContain(`/ip4/127.0.0.1/tcp/22860/ws/p2p/${id.peerId}`)
    expect(String(shown.multiaddrs)).not.toContain('/0.0.0.0/')
    expect((await callCli(['id', dir])).out).toContain(id.publicKey)

    const copy = join(base, 'copy')
    await cp(dir, copy, { recursive: true })
    await writeFile(join(copy, 'hist', 'journal'), 'x')
    const rekeyed = await runCli(['rekey', copy, '--json'])
    expect([rekeyed.code, rekeyed.err]).toEqual([0, ''])
    const next = JSON.parse(rekeyed.out) as { publicKey: string; oldPublicKey: string; dropped: string[] }
    expect([next.oldPublicKey, next.dropped]).toEqual([id.publicKey, ['journal']])
    expect((await loadConfig(copy)).consensus.unl).toEqual([next.publicKey])
    expect((await loadConfig(dir)).keys.publicKey).toBe(id.publicKey)
  })

  it('new copies a program that lies here, and says where another one must be put', async () => {
    const program = join(base, 'own.sh')
    const binary = relative(process.cwd(), program)
    await writeFile(program, '#!/bin/sh\n')
    expect((await callCli(['new', dir, '--binary', binary])).err).toMatch(/own\.sh is not executable: `chmod \+x` it/)
    await chmod(program, 0o755)
    const copied = await callCli(['new', dir, '--binary', binary])
    expect(copied.out).toContain(`${join(dir, 'bin/own.sh')}, copied from ${program}\n`)
    expect(copied.out).toContain('\nNext: `hp-p2p run')
    expect((await loadConfig(dir)).contract.binary).toBe(join(dir, 'bin/own.sh'))
    const linked = join(base, 'linked')
    await symlink(program, join(base, 'link.sh'))
    await callCli(['new', linked, '--binary', relative(process.cwd(), join(base, 'link.sh'))])
    const { mode } = await lstat(join(linked, 'bin', 'link.sh'))
    expect([mode & constants.S_IFMT, mode & 0o111]).toEqual([constants.S_IFREG, 0o111])
    const other = join(base, 'other')
    const missing = await callCli(['new', other, '--binary', 'bin/later'])
    expect(missing.out).toContain(`Next: put the contract's program, executable, at ${join(other, 'bin/later')}, then`)
  })

  it('id needs no other disk than that of the directory', NEEDS_LINUX, async () => {
    await callCli(['new', dir])
    await writeFile(join(dir, 'state', 'first'), 'x')
    const { code, err } = await finishCli(startCli(['id', dir], { TMPDIR: '/dev/shm' }))
    expect([code, err]).toEqual([0, ''])
  })

  describe('on a full disk', () => {
    /** No file may grow beyond `blocks`. */
    const runFull = (blocks: number, args: string[]) =>
      finishCli(spawn('sh', ['-c', `ulimit -f ${blocks}; exec "$@"`, 'sh', process.execPath, BIN, ...args]))
    const full = [1, expect.stringMatching(/^hp-p2p: EFBIG: .*\n$/)]

    it('new leaves nothing, and makes it all once there is room', async () => {
      const program = join(base, 'large')
      await writeFile(program, Buffer.alloc(300_000), { mode: 0o755 })
      const args = ['new', dir, '--binary', relative(process.cwd(), program)]
      const { code, err } = await runFull(100, args)
      expect([code, err]).toEqual(full)
      expect((await callCli(args)).code).toBe(0)
    })

    it('rekey leaves no part of a secret key', async () => {
      await callCli(['new', dir])
      const { code, err } = await runFull(1, ['rekey', dir])
      expect([code, err]).toEqual(full)
      expect(await readdir(join(dir, 'cfg'))).toEqual(['hp.cfg'])
    })
  })

  it('refuses a directory that is there', async () => {
    await callCli(['new', dir])
    const before = await readFile(join(dir, 'cfg', 'hp.cfg'), 'utf8')
    const { code, out, err } = await callCli(['new', dir])
    expect([code, out]).toEqual([1, ''])
    expect(err).toMatch(
      /^hp-p2p: .*node is already a node, with its keys and ledgers: `hp-p2p run .*node` runs it; .*\n$/
    )
    expect(await readFile(join(dir, 'cfg', 'hp.cfg'), 'utf8')).toBe(before)
  })

  it('refuses to rekey under a running node', async () => {
    await startAdmin()
    const { code, err } = await runCli(['rekey', dir])
    expect(code).toBe(1)
    expect(err).toMatch(/a node runs on .* already \(process \d+\): stop it first/)
  })

  it.each(['rekey', 'id', 'status', 'peers', 'unl ls', 'config ls', 'doctor', 'ledger ls', 'ledger verify'])(
    '%s says what is not a node directory',
    async (command) => {
      const { code, out, err } = await callCli([...command.split(' '), base])
      expect([code, out]).toEqual([1, ''])
      expect(err).toMatch(/^hp-p2p: .* is not a node directory .*hp-p2p new.*\n$/)
    }
  )
})

describe('a mistake in hp.cfg', () => {
  it.each(['run', 'id'])('%s: a line for each, exit code 1, no stack trace', async (command) => {
    await callCli(['new', dir])
    const path = join(dir, 'cfg', 'hp.cfg')
    const value = JSON.parse(await readFile(path, 'utf8')) as Record<string, unknown>
    await writeFile(path, JSON.stringify({ ...value, roundtime: -1, rountime: 5 }))
    const { code, out, err } = await runCli([command, dir])
    expect([code, out]).toEqual([1, ''])
    expect(err.trimEnd().split('\n')).toEqual([
      'hp-p2p: hp.cfg: unknown key "rountime": did you mean "roundtime"?',
      expect.stringMatching(/^hp-p2p: hp\.cfg: roundtime must be a number of milliseconds/)
    ])
  })
})

describe('an output that cannot be written', () => {
  it('is a failure: the disk may be full', needs('/dev/full', existsSync('/dev/full')), async () => {
    const full = openSync('/dev/full', 'w')
    try {
      const child = spawn(process.execPath, [BIN, 'help'], { stdio: ['ignore', full, 'ignore'] })
      expect(await once(child, 'exit')).toEqual([1, null])
    } finally {
      closeSync(full)
    }
  })
})

describe('a node that does not run', () => {
  it.each(['status', 'peers', 'unl ls', 'config ls'])('%s: exit code 3', async (command) => {
    await callCli(['new', dir])
    const { code, out, err } = await callCli([...command.split(' '), dir, '--json'])
    expect([code, out]).toEqual([3, ''])
    // This node has no program yet, which only `status` looks for.
    if (command === 'status') expect(err).toMatch(/^hp-p2p: no node runs on .*bin\/contract does not exist.*\n$/)
    else expect(err).toMatch(/^hp-p2p: no node runs on .*: start it with `hp-p2p run`\n$/)
  })

  it('has no ledgers before its first start', async () => {
    await callCli(['new', dir])
    const { code, err } = await callCli(['ledger', 'ls', dir])
    expect(code).toBe(1)
    expect(err).toMatch(/has no ledgers yet/)
  })

  it('join: exit code 3', async () => {
    const { code, out, err } = await runCli(['join', dir, `127.0.0.1:${await findFreePort()}`])
    expect([code, out]).toEqual([3, ''])
    expect(err).toMatch(/^hp-p2p: cannot reach a node at [^\n]+\n$/)
  })

  it('client: exit code 3', async () => {
    const { code, err } = await runCli(['client', `ws://127.0.0.1:${await findFreePort()}`, '--send', 'x'])
    expect(code).toBe(3)
    expect(err).toMatch(/^hp-p2p: cannot connect to [^\n]+\n$/)
  })
})

describe('a running node is shown', () => {
  it('status', async () => {
    await startAdmin()
    const json = await callCli(['status', dir, '--json'])
    expect([json.code, json.err]).toEqual([0, ''])
    expect(JSON.parse(json.out)).toEqual(STATUS)
    const { out } = await runCli(['status', dir])
    expect(out).toMatch(/^state +synced, validator$/m)
    expect(out).toContain('failed (exit code 1), ledger 30')
    expect(out).toContain('1 hour 1 minute')
  })

  it('peers, with nothing of theirs that could steer the terminal', async () => {
    const peer = {
      ...ABSENT_PEER,
      connected: true,
      address: '/ip4/127.0.0.1/tcp/1/ws',
      direction: 'outbound' as const,
      latencyMs: 1.25,
      agent: 'hp',
      seq: TIP,
      synced: true,
      score: -1,
      bytesIn: 2048,
      bytesOut: 12,
      connectedSinceMs: 0,
      lastError: '\x1b[2J'
    }
    await startAdmin(createFakeSource({ peers: () => [peer] }))
    expect(JSON.parse((await callCli(['peers', dir, '--json'])).out)).toEqual([peer])
    const { code, out } = await callCli(['peers', dir])
    expect(code).toBe(0)
    expect(out).toMatch(/^node +role +link/)
    expect(out).toContain('1.3 ms')
    expect(out).toContain('\\x1b[2J')
    expect(out).not.toContain('\x1b')
  })

  it('ledger ls and show, in either order of arguments', async () => {
    await startAdmin()
    const rows = JSON.parse((await callCli(['ledger', 'ls', dir, '--count', '3', '--json'])).out) as { seq: number }[]
    expect(rows.map((row) => row.seq)).toEqual([28, 29, 30])
    expect((await callCli(['ledger', 'ls', dir, '--from', '0', '--count', '2'])).out.split('\n')).toHaveLength(4)
    for (const args of [
      ['5', dir],
      [dir, '5']
    ]) {
      expect(JSON.parse((await callCli(['ledger', 'show', ...args, '--json'])).out)).toEqual(viewOf(5))
    }
    expect((await callCli(['ledger', 'show', HASH, dir])).out).toMatch(/^seq +30\n/)
    const missing = await callCli(['ledger', 'show', '31', dir])
    expect([missing.code, missing.err]).toEqual([
      1,
      'hp-p2p: there is no ledger 31 here: `hp-p2p ledger ls` lists the stored ledgers\n'
    ])
  })

  it('ledger verify: 0 when sound, 1 when not', async () => {
    let problem: { seq: number; what: string } | null = null
    const verify = async () => ({ ok: problem === null, checked: 7, firstSeq: 3, milestones: 2, problem })
    await startAdmin(createFakeSource({ verify }))
    expect(await callCli(['ledger', 'verify', dir])).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^7 ledgers are sound.*; ledgers before 3 are no longer kept here$/m)
    })
    problem = { seq: 8, what: 'its hash is another' }
    const bad = await runCli(['ledger', 'verify', dir, '--json'])
    expect(bad.code).toBe(1)
    expect(JSON.parse(bad.out)).toEqual({ ok: false, checked: 7, firstSeq: 3, milestones: 2, problem })
    expect(bad.err).toContain('ledger 8: its hash is another')
  })
})

describe('devnet', () => {
  it.each([
    [['--contract', 'nope'], /--contract nope: neither an example \(.*echo.*\) nor a file or folder/],
    [['--contract', 'package.json'], /--contract package\.json is not executable/],
    [['--dir', 'src'], /src is not empty and holds no devnet\.json/],
    [['--dir', 'package.json'], /--dir .* cannot be created/],
    [['--base-port', '65530'], /--base-port 65530 leaves no room for 4 nodes/]
  ])('refuses %j', async (args, words) => {
    const { code, out, err } = await runCli(['devnet', '--once', ...args])
    expect(code).toBeGreaterThan(0)
    expect(out).toBe('')
    expect(err).toMatch(/^hp-p2p: [^\n]+\n$/)
    expect(err).toMatch(words)
  })
})
