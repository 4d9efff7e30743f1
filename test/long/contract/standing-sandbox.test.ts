import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  copyFileSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pino } from 'pino'
import { describe, expect, it } from 'vitest'
import { type Libc, loadLibc } from '../../../src/base/system/libc.ts'
import { type ContractLimits, ContractRunner, DEFAULT_LIMITS, type RunnerOptions } from '../../../src/contract/index.ts'
import { listDescendants, readUsage } from '../../../src/contract/process/process-tree.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { MINIMAL_LIBC } from '../../helpers/minimal-libc.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { waitUntil } from '../../helpers/wait.ts'

const SEEN = new URL('../../fixtures/contracts/seen.py', import.meta.url).pathname
const LITTER = new URL('../../fixtures/contracts/litter.py', import.meta.url).pathname
const keyOf = (number: number) => number.toString(16).padStart(64, '0')
const MIB = 1024 * 1024
const SECRET = 'the-secret-of-the-node'

const libc = loadLibc() as Libc
/** Acts like a machine whose security policy leaves no capabilities in a sandbox. */
const NO_CAPABILITIES: Libc = {
  ...libc,
  spawn: (file, args, ...rest) =>
    libc.spawn(
      file,
      args.map((arg) => (arg === '--cap-add' ? '--cap-drop' : arg)),
      ...rest
    )
}
const { createProgram: _, ...NO_LAUNCHER } = libc
const LAUNCHED = [
  ['standing', libc],
  ['single-use', NO_CAPABILITIES]
] as const

interface Seen extends Record<string, unknown> {
  inputs: Record<string, string>
  files: string[]
  runs: number
}

interface Place {
  dir: string
  runner: ContractRunner
  /** Runs it for as many users as there are texts, each with that input. */
  run(...texts: string[]): Promise<Seen>
  /** Waits until the next contract's process exists, and returns the pid of its bwrap. */
  standing(): Promise<number>
}

function makePlace(options: Partial<Omit<RunnerOptions, 'limits'>> & { limits?: Partial<ContractLimits> } = {}): Place {
  const dir = realpathSync(mkdtempSync(join(tmpdir(), 'hp-standing-')))
  for (const name of ['bin', 'cfg', 'hist', 'state', 'log']) mkdirSync(join(dir, name))
  writeFileSync(join(dir, 'cfg', 'hp.cfg'), SECRET)
  copyFileSync(SEEN, join(dir, 'bin', 'seen.py'))
  const runner = new ContractRunner({
    dir,
    binary: join(dir, 'bin', 'seen.py'),
    args: [],
    publicKey: keyOf(1),
    logDir: join(dir, 'log'),
    sandbox: { mode: 'on' },
    log: pino({ level: 'silent' }),
    ...options,
    limits: { ...DEFAULT_LIMITS, execTimeoutMs: 30_000, ...options.limits }
  })
  onCleanup(async () => {
    await runner.stop()
    rmSync(dir, { recursive: true, force: true })
  })
  let seq = 0
  const run = async (...texts: string[]) => {
    seq++
    const users = texts.map((text, index) => ({
      key: keyOf(index + 2),
      inputs: text === '' ? [] : [Buffer.from(text)]
    }))
    const outcome = await runner.execute({ seq, lcl: keyOf(seq), timeMs: 1e12, unl: [keyOf(1)], users })
    expect(outcome.reason).toBeNull()
    return JSON.parse(Buffer.from(outcome.outputs[0]?.content ?? []).toString() || '{}') as Seen
  }
  const standing = () =>
    waitUntil('a sandbox that stands by', () => findStanding(dir, runner.starts.method), { everyMs: 5 })
  return { dir, runner, run, standing }
}

/** Lists the processes of bwrap for a node directory. */
function sandboxesOf(dir: string): number[] {
  const lines = execFileSync('ps', ['-eo', 'pid=,stat=,args=', '-ww'], { encoding: 'utf8', maxBuffer: 64 * MIB }).split(
    '\n'
  )
  return lines
    .filter((line) => line.includes('bwrap --unshare') && line.includes(dir))
    .map((line) => Number.parseInt(line, 10))
}

/** Returns the pid of bwrap if the next contract's process waits below it. */
function findStanding(dir: string, method = 'standing'): number | null {
  return sandboxesOf(dir).find((pid) => listDescendants(pid, 9).length === (method === 'standing' ? 4 : 3)) ?? null
}

const isAlive = (pid: number) => readUsage(pid)?.isAlive === true

/** Asks bwrap rather than the runner, so that a broken launcher fails these tests instead of skipping them. */
function canNestNamespaces(): boolean {
  const sandbox = ['--unshare-user', '--cap-add', 'CAP_SYS_ADMIN', '--ro-bind', '/', '/']
  return spawnSync('bwrap', [...sandbox, 'unshare', '--mount', 'true']).status === 0
}

const works = (await findSandboxLack()) ?? (canNestNamespaces() ? null : 'a sandbox gets no capabilities here')

describe('a standing sandbox', { ...skipFor(works), timeout: 120_000 }, () => {
  it('serves one execution after another, and the contract sees the same by every method', async () => {
    const places = [libc, NO_CAPABILITIES, NO_LAUNCHER].map((libc) => makePlace({ libc }))
    for (const texts of [
      ['one', '', 'two'],
      ['', 'a\nb', '']
    ]) {
      const views = []
      for (const { dir, run } of places) {
        const seen = await run(...texts)
        expect(seen.inputs).toEqual(Object.fromEntries(texts.map((text, index) => [keyOf(index + 2), text])))
        expect((seen.descriptors as unknown[][]).map(([fd]) => fd)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
        views.push(JSON.parse(JSON.stringify(seen).replaceAll(basename(dir), 'dir')))
      }
      expect(views.slice(0, 2)).toEqual([views[2], views[2]])
    }
    expect(places.map(({ runner }) => runner.starts)).toMatchObject([
      { method: 'standing', replaced: 0 },
      { method: 'single-use' },
      { method: 'direct' }
    ])
  })

  it.each(LAUNCHED)('passes nothing from one execution to the next: %s', async (method, libc) => {
    const { run, runner } = makePlace({ binary: LITTER, libc })
    const first = await run('files queue settings')
    for (const litter of ['connection', 'connection', 'socket', '']) expect(await run(litter)).toEqual(first)
    if (method === 'standing') expect(runner.starts.replaced).toBe(0)
  })

  it.each(LAUNCHED)('has an init process without rights, which the contract cannot read: %s', async (_, libc) => {
    const { files } = await makePlace({ libc }).run('/proc/1/status\n/proc/1/mem\n/proc/1/fd/2')
    expect(files[0]).toMatch(/CapPrm:\s0+\n.*CapBnd:\s0+\n.*Seccomp:\s2/s)
    expect(files.slice(1)).toEqual(['Permission denied', 'Permission denied'])
  })

  it('is made ahead for each execution where it cannot stand', async () => {
    const { run, runner, standing } = makePlace({ binary: '/bin/true', libc: NO_CAPABILITIES })
    await run('x')
    const second = await standing()
    await run('x')
    expect(await standing()).not.toBe(second)
    expect(runner.starts).toEqual({ method: 'single-use', replaced: 0, lastReason: null })
  })

  it('counts the CPU time of each execution by itself', async () => {
    const code = 'import time\nwhile time.process_time() < 0.55: pass\ntime.sleep(0.1)'
    const { run } = makePlace({ binary: '/usr/bin/python3', args: ['-c', code], limits: { cpuSeconds: 1 } })
    await run('')
    await run('')
  })

  it('writes to a new log after the old was removed', async () => {
    const { dir, run } = makePlace({ binary: '/bin/echo', args: ['out'] })
    const log = join(dir, 'log', 'contract.stdout.log')
    await run('')
    rmSync(log)
    await run('')
    expect(readFileSync(log, 'utf8')).toBe('out\n')
  })

  it('waits without its time being counted, under the limits', async () => {
    const { runner, run, standing } = makePlace({
      binary: '/bin/bash',
      args: ['-c', '[ "$(ulimit -n)" = 39 ]'],
      limits: { execTimeoutMs: 1_000, openFiles: 30 }
    })
    await run('', '')
    await standing()
    await delay(1_500)
    await run('', '')
    expect(runner.starts.replaced).toBe(0)
  })

  it('is held to the wall time, the processes and the space that were agreed', async () => {
    const limits = { execTimeoutMs: 1_000, processes: 8, tmpBytes: MIB }
    const script =
      'read -r word <&5; case $word in hang) sleep 100;; fork) while :; do sleep 100 & done;; esac; head -c 8M /dev/zero > /tmp/x || echo full >&6'
    const { runner, standing } = makePlace({ binary: '/bin/bash', args: ['-c', script], limits })
    const execute = (word: string) =>
      runner.execute({
        seq: 1,
        lcl: keyOf(1),
        timeMs: 1e12,
        unl: [keyOf(1)],
        users: [{ key: keyOf(2), inputs: [Buffer.from(`${word}\n`)] }]
      })
    const outcomes = []
    for (const word of ['hang', 'fork', 'fill']) {
      await execute('')
      await standing()
      outcomes.push(await execute(word))
    }
    expect(outcomes.map(({ reason }) => reason)).toEqual(['wall time limit of 1000 ms', 'limit of 8 processes', null])
    expect(Buffer.from(outcomes[2]?.outputs[0]?.content ?? []).toString()).toBe('full\n')
    expect(runner.starts.replaced).toBe(2)
  })

  type Change = [what: string, reason: RegExp, change: (place: Place, outer: number) => void | Promise<void>]
  const changes: Change[] = [
    ['the limits change', /limits/, ({ runner }) => runner.setLimits({ openFiles: 77 })],
    ['/tmp gets another size', /limits/, ({ runner }) => runner.setLimits({ tmpBytes: 8 * MIB })],
    [
      'the state is replaced by another directory',
      /(state|a mount) has changed/,
      ({ dir }) => {
        mkdirSync(join(dir, 'new'))
        renameSync(join(dir, 'state'), join(dir, 'old'))
        renameSync(join(dir, 'new'), join(dir, 'state'))
        rmSync(join(dir, 'old'), { recursive: true })
      }
    ],
    [
      'the state is removed and made again',
      /(state|a mount) has changed/,
      ({ dir }) => {
        rmSync(join(dir, 'state'), { recursive: true })
        mkdirSync(join(dir, 'state'))
      }
    ],
    [
      'the program’s directory is replaced',
      /(bin|a mount) has changed/,
      ({ dir }) => {
        mkdirSync(join(dir, 'new'))
        copyFileSync(SEEN, join(dir, 'new', 'seen.py'))
        rmSync(join(dir, 'bin'), { recursive: true })
        renameSync(join(dir, 'new'), join(dir, 'bin'))
      }
    ],
    [
      'a hidden directory is made again',
      /(cfg|a mount) has changed/,
      ({ dir }) => {
        rmSync(join(dir, 'cfg'), { recursive: true })
        mkdirSync(join(dir, 'cfg'))
        writeFileSync(join(dir, 'cfg', 'hp.cfg'), SECRET)
      }
    ],
    [
      'a hidden directory is moved',
      /hist has changed/,
      ({ dir }) => {
        renameSync(join(dir, 'hist'), join(dir, 'history'))
        rmdirSync(join(dir, 'history'))
      }
    ],
    [
      'a hidden directory is moved away, and another takes its place',
      /cfg has changed/,
      ({ dir }) => {
        renameSync(join(dir, 'cfg'), join(dir, 'old'))
        mkdirSync(join(dir, 'cfg'))
        writeFileSync(join(dir, 'cfg', 'hp.cfg'), SECRET)
      }
    ],
    ...['bwrap', 'the launcher', 'the init process', 'the waiting process'].map(
      (name, depth): Change => [
        `${name} is killed`,
        /has ended/,
        async (_, outer) => {
          const pids = listDescendants(outer, 9)
          process.kill(pids[depth] as number, 'SIGKILL')
          await waitUntil('the end of all its processes', () => !pids.some(isAlive), { everyMs: 5 })
        }
      ]
    )
  ]

  it.each(changes)('is replaced when %s', async (_, reason, change) => {
    const place = makePlace()
    const { dir, run, runner } = place
    await run('x')
    const outer = await place.standing()
    await change(place, outer)
    const { files, runs } = await run(`${join(dir, 'cfg', 'hp.cfg')}\n`)
    expect(files).toEqual(['No such file or directory'])
    expect(readFileSync(join(dir, 'state', 'runs'), 'utf8')).toHaveLength(runs)
    expect(runner.starts).toEqual({ method: 'standing', replaced: 1, lastReason: expect.stringMatching(reason) })
    await place.standing()
    await run('x')
    expect(runner.starts).toMatchObject({ method: 'standing', replaced: 1 })
    await runner.stop()
    expect(sandboxesOf(dir)).toEqual([])
  })

  it('is used for any number of users', async () => {
    const { runner, run, standing } = makePlace()
    const texts = (count: number) => Array.from({ length: count }, (_, index) => `${index}`)
    for (const count of [1, 2, 600, 3]) {
      const { inputs } = await run(...texts(count))
      expect(Object.values(inputs)).toEqual(texts(count))
      await standing()
    }
    expect(runner.starts).toEqual({ method: 'standing', replaced: 0, lastReason: null })
  })

  it('hides a secret that was unlinked and linked again, which only its lost mount reveals', async () => {
    const folder = realpathSync(mkdtempSync(join(tmpdir(), 'hp-readable-')))
    onCleanup(async () => rmSync(folder, { recursive: true }))
    const key = join(folder, 'key')
    writeFileSync(key, SECRET)
    const { runner, run } = makePlace({ sandbox: { mode: 'on', paths: [folder] }, secretPaths: [key] })
    expect((await run(key)).files).toEqual(['Permission denied'])
    linkSync(key, `${key}.copy`)
    rmSync(key)
    renameSync(`${key}.copy`, key)
    expect((await run(key)).files).toEqual(['Permission denied'])
    expect(runner.starts.lastReason).toBe('a mount has changed')
  })

  it('shows a file that was replaced while it waited', async () => {
    const folder = realpathSync(mkdtempSync(join(tmpdir(), 'hp-readable-')))
    onCleanup(async () => rmSync(folder, { recursive: true }))
    const file = join(folder, 'file')
    writeFileSync(file, 'old')
    const { runner, run, standing } = makePlace({ sandbox: { mode: 'on', paths: [file] } })
    expect((await run(file)).files).toEqual(['old'])
    await standing()
    expect((await run(file)).files).toEqual(['old'])
    expect(runner.starts.replaced).toBe(0)
    await standing()
    writeFileSync(`${file}.new`, 'new')
    renameSync(`${file}.new`, file)
    expect((await run(file)).files).toEqual(['new'])
    expect(runner.starts).toEqual({ method: 'standing', replaced: 1, lastReason: `${file} has changed` })
  })

  it('runs a program of the state that was replaced, and shows nothing through a link of the contract', async () => {
    const { dir, runner, run, standing } = makePlace({ binary: 'state/program' })
    const program = (word: string) => `#!/bin/sh\nln -s /etc cfg2 2>/dev/null\necho '{"word":"${word}"}' >&6\n`
    writeFileSync(join(dir, 'state', 'program'), program('old'), { mode: 0o755 })
    expect(await run('x')).toEqual({ word: 'old' })
    await standing()
    writeFileSync(join(dir, 'state', 'new'), program('new'), { mode: 0o755 })
    renameSync(join(dir, 'state', 'new'), join(dir, 'state', 'program'))
    expect(await run('x')).toEqual({ word: 'new' })
    expect(runner.starts).toEqual({ method: 'standing', replaced: 0, lastReason: null })
  })

  it('leaves no process and no descriptor after stop, nor stays for a runner that cannot use it', async () => {
    const count = () => readdirSync('/proc/self/fd').length
    const { runner, run, standing } = makePlace()
    await runner.start()
    const before = count()
    await run('x', 'y')
    const pids = listDescendants(await standing(), 9)
    await Promise.all([runner.stop(), runner.stop()])
    expect(pids.filter((pid) => readUsage(pid) !== null)).toEqual([])
    // One for each device that is guarded, and the run marker, are closed too.
    expect(count()).toBeLessThanOrEqual(before)
    for (const options of [{ libc: MINIMAL_LIBC }, { sandbox: { mode: 'off' } }] as const) {
      const place = makePlace({ ...options, binary: '/bin/true' })
      await place.run('x')
      await delay(100)
      expect(sandboxesOf(place.dir)).toEqual([])
    }
  })

  it.each(['waits', 'runs'])('ends with its node, also by kill -9, while the contract %s', async (state) => {
    const { dir } = makePlace()
    const options = {
      ...{ dir, logDir: join(dir, 'log'), publicKey: keyOf(1), binary: '/bin/sh' },
      ...{
        args: ['-c', `echo x >> state/runs; ${state === 'runs' ? 'exec sleep 1000' : ''}`],
        limits: DEFAULT_LIMITS,
        sandbox: { mode: 'on' }
      }
    }
    const script = `
      import { ContractRunner } from ${JSON.stringify(new URL('../../../dist/contract/index.js', import.meta.url).href)}
      const log = { debug() {}, warn() {} }
      const runner = new ContractRunner({ ...${JSON.stringify(options)}, log })
      await runner.execute({ seq: 1, lcl: '${keyOf(1)}', timeMs: 1e12, unl: ['${keyOf(1)}'], users: [] })
      console.log('done')
      setInterval(() => {}, 1000)`
    const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
      stdio: ['ignore', 'pipe', 'inherit']
    })
    onCleanup(async () => void child.kill('SIGKILL'))
    const runs = join(dir, 'state', 'runs')
    if (state === 'waits') await once(child.stdout, 'data')
    else await waitUntil('the contract', () => Boolean(statSync(runs, { throwIfNoEntry: false })?.size), { everyMs: 5 })
    const outer = await waitUntil('a sandbox that stands by', () => findStanding(dir), { everyMs: 5 })
    const pids = listDescendants(outer, 9)
    child.kill('SIGKILL')
    await waitUntil('the end of all of it', () => !pids.some(isAlive), { everyMs: 5 })
    expect(readFileSync(runs, 'utf8')).toBe('x\n')
  })

  it('is used by a node, and ends with it', async () => {
    const cluster = await Cluster.start({ nodes: 1, contract: 'echo.sh', config: { roundtime: 1000, sandbox: 'on' } })
    const [node] = cluster.nodes as [Cluster['nodes'][number]]
    const user = await cluster.connect(0)
    for (const word of ['one', 'two', 'three']) expect(await user.ask(word)).toBe(word)
    await cluster.waitUntil('a sandbox that stands by', () => findStanding(node.dir))
    await node.stop()
    expect(sandboxesOf(node.dir)).toEqual([])
  })
})
