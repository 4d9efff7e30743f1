import { execFileSync, spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { BLOCK_BYTES, hashState } from '../../../src/state/index.js'
import { PAUSE_EXECUTIONS, WriteTracker } from '../../../src/state/scan/write-tracker.js'
import { WriterCounter } from '../../../src/system/fanotify.js'
import { isNotifying } from '../../../src/system/inotify.js'
import { skipFor } from '../../helpers/needs.js'
import { findTracingLack } from '../../helpers/tracing-lack.js'
import { fixture, makeExecution, makeRunner, type TestOptions, textOf } from '../contract/helpers.js'
import { DISK_DIR, makeBytes, Sandbox } from './helpers.js'

const FILE_BYTES = 8 * BLOCK_BYTES + 100
const LEDGERS = Number(process.env.HP_WRITE_LEDGERS ?? 60)
const SEED = Number(process.env.HP_WRITE_SEED ?? 1)
/** The ways of scribe.c after which only the written blocks are read, and the others. */
const LOGGED = 'write writev pwrite pwritev append regrow thread open read-only map-other'.split(' ')
const UNLOGGED = 'map aio splice sendfile copy punch truncate reopen pwritev2 fault limit child stop exchange'.split(
  ' '
)

async function findLack(): Promise<string | null> {
  if (spawnSync('cc', ['--version']).status !== 0 || !fs.existsSync('/usr/bin/python3')) return 'needs cc and python3'
  const fd = fs.openSync(DISK_DIR, 'r')
  const counter = isNotifying(DISK_DIR) ? WriterCounter.open(fd) : undefined
  fs.closeSync(fd)
  await counter?.close()
  return counter === undefined ? 'fanotify does not work here' : findTracingLack()
}

const lack = await findLack()

describe('the log of writes', skipFor(lack), () => {
  let scribe: string
  beforeAll(() => {
    scribe = path.join(fs.mkdtempSync(path.join(DISK_DIR, 'hp-scribe-')), 'scribe')
    execFileSync('cc', ['-w', '-pthread', '-o', scribe, fixture('scribe.c')])
  })
  afterAll(() => fs.rmSync(path.dirname(scribe), { recursive: true }))

  function makeBox() {
    const box = new Sandbox(DISK_DIR)
    onTestFinished(() => box.destroy())
    const fill = (bytes = FILE_BYTES) => {
      for (const [seed, name] of ['a', 'b'].entries()) box.write(name, makeBytes(bytes, seed))
    }
    const outside = (input: string) => execFileSync(scribe, ['-'], { cwd: box.dir, input, encoding: 'utf8' })
    return { box, fill, outside }
  }

  /** A store and a runner, whose files `a` and `b` are followed. */
  async function open(options: TestOptions = {}) {
    const { box, fill, outside } = makeBox()
    const store = await box.open({ largeFileBytes: 2 * BLOCK_BYTES })
    const runner = makeRunner(scribe, { dir: box.dir, sandbox: { mode: 'on' }, ...options })
    const execute = async (input: string) => {
      const outcome = await runner.execute({ ...makeExecution([[input]]), writes: store.requestWrites() })
      expect(outcome.reason).toBeNull()
      return textOf(outcome)
    }
    const scan = async (what?: string) => {
      const result = await store.scan()
      expect(result.root, what).toBe((await hashState(box.stateDir)).root)
      return result
    }
    const reset = async () => {
      fill(FILE_BYTES - 1)
      await store.scan()
      fill()
      return (await store.scan()).root
    }
    store.requestWrites()
    await store.commit(await reset())
    return { box, store, runner, outside, execute, scan, reset }
  }

  const FIRST_BLOCK = 'pwrite state/a 10 64 1\n'
  const line = (way: string) => `${way} state/a ${7 * BLOCK_BYTES - 10} 64 2\n`

  it('finds every way of writing, whose results are as without the log', async () => {
    const { execute, scan, reset } = await open()
    const twin = makeBox()
    for (const way of [...LOGGED, ...UNLOGGED]) {
      await reset()
      twin.fill()
      expect(await execute(FIRST_BLOCK + line(way))).toBe(twin.outside(FIRST_BLOCK + line(way)))
      const { root, hashedBytes } = await scan(way)
      expect(root, way).toBe((await hashState(twin.box.stateDir)).root)
      if (LOGGED.includes(way)) expect(hashedBytes, way).toBeLessThan(4 * BLOCK_BYTES)
    }
  })

  it('lets go of a contract that forks, or that makes too many calls', async () => {
    const { runner, execute, scan } = await open()
    const isTracedAfter = async (input: string) => /^tracer 1/m.test(await execute(input + line('tracer')))
    expect(await isTracedAfter(line('thread'))).toBe(true)
    expect(await isTracedAfter(line('child'))).toBe(false)
    await scan()
    runner.setLimits({ cpuSeconds: 2 })
    expect(await isTracedAfter(FIRST_BLOCK.repeat(200) + line('map'))).toBe(false)
    await scan()
  })

  it('hashes the hole before a write beyond the end', async () => {
    const { execute, scan } = await open()
    await execute(`pwrite state/a ${11 * BLOCK_BYTES} 1 1`)
    expect((await scan()).hashedBytes).toBe(3 * BLOCK_BYTES + 1)
  })

  it('stays cheap across ledgers that only open the file, and across a rollback', async () => {
    const { store, execute, scan } = await open()
    await execute(line('write'))
    await store.rollback()
    for (const input of [line('open'), line('open'), FIRST_BLOCK, line('open')]) {
      await execute(input)
      expect((await scan()).hashedBytes).toBe(input === FIRST_BLOCK ? BLOCK_BYTES : 0)
    }
  })

  it('finds what other processes write meanwhile', async () => {
    const { box, outside, execute, scan, reset } = await open()
    for (const way of ['write', 'map', 'aio']) {
      await execute(FIRST_BLOCK)
      outside(line(way))
      await scan(way)
      await reset()
    }
    // A process that has the file open could write through a mapping at any time.
    const fd = fs.openSync(box.path('a'), 'r+')
    onTestFinished(() => fs.closeSync(fd))
    await execute(FIRST_BLOCK)
    expect((await scan()).hashedBytes).toBe(FILE_BYTES)
  })

  it('finds a write that comes after the log was checked', async () => {
    const { outside, execute, scan } = await open()
    await execute(FIRST_BLOCK)
    const spy = vi.spyOn(WriteTracker.prototype, 'beginScan').mockImplementation(function (this: WriteTracker) {
      spy.mockRestore()
      this.beginScan()
      outside(line('map'))
    })
    await scan()
  })

  it('finds a write during a rollback', async () => {
    const { store, outside, execute, scan } = await open()
    await execute(FIRST_BLOCK)
    const spy = vi.spyOn(WriteTracker.prototype, 'restored').mockImplementation(function (this: WriteTracker, top) {
      spy.mockRestore()
      outside(line('map'))
      this.restored(top)
    })
    await store.rollback()
    await execute(FIRST_BLOCK)
    await scan()
  })

  it('agrees with the full hash after seeded writes, races, damage and rollbacks', { timeout: 0 }, async () => {
    const { store, outside, execute, scan } = await open()
    const way = fc.oneof(
      { weight: 5, arbitrary: fc.constantFrom(...LOGGED, 'ftruncate') },
      fc.constantFrom(...UNLOGGED),
      fc.constantFrom('race-write', 'race-map')
    )
    const nearBorder = (blocks: number) =>
      fc
        .tuple(fc.nat(blocks), fc.constantFrom(-1, 0, 1, 30_000))
        .map(([block, shift]) => Math.max(0, block * BLOCK_BYTES + shift))
    const change = fc
      .tuple(way, fc.constantFrom('state/a', 'state/b'), nearBorder(12), nearBorder(1), fc.nat(255))
      .map((words) => `${words.join(' ')}\n`)
    const damage = fc.oneof({ weight: 9, arbitrary: fc.constant('') }, change)
    const changes = fc.array(change, { minLength: 1, maxLength: 4 })
    const ledger = fc.tuple(damage, changes, damage, fc.constantFrom('scan', 'scan', 'commit', 'rollback', 'nothing'))
    for (const drawn of fc.sample(ledger, { seed: SEED, numRuns: LEDGERS, unbiased: true })) {
      const [before, lines, after, then] = drawn
      if (before !== '') outside(before)
      await execute(lines.join(''))
      if (after !== '') outside(after)
      if (then === 'nothing') continue
      if (then === 'rollback') await store.rollback()
      const { root } = await scan(JSON.stringify(drawn))
      if (then === 'commit') await store.commit(root)
      if (then !== 'scan') expect(root).toBe((await hashState(store.snapshotDir)).root)
    }
  })

  it('reads the file whole without a sandbox', async () => {
    const { execute, scan } = await open({ sandbox: { mode: 'off' } })
    await execute(FIRST_BLOCK)
    expect((await scan()).hashedBytes).toBe(FILE_BYTES)
  })

  it('pauses after a log that cost far more than it saved', async () => {
    const { store } = await open()
    store.requestWrites()?.report([], 100_000)
    await store.scan()
    for (let count = 0; count < PAUSE_EXECUTIONS; count++) expect(store.requestWrites()).toBeUndefined()
    expect(store.requestWrites()).toBeDefined()
  })

  it('serves SQLite, with a journal and with WAL', async () => {
    const code =
      'import os, sqlite3; db = sqlite3.connect("state/db"); db.executescript(os.read(5, 999).decode()); db.close()'
    const { execute, scan } = await open({ binary: '/usr/bin/python3', args: ['-S', '-c', code] })
    const read: number[] = []
    for (const sql of [
      'create table t(x); create table u(x); insert into u values (zeroblob(999999))',
      'insert into u values (zeroblob(9999))',
      'insert into t values (1)',
      'pragma journal_mode = wal; insert into t values (2)'
    ]) {
      await execute(sql)
      read.push((await scan()).hashedBytes)
    }
    expect(Math.max(...read.slice(2))).toBeLessThanOrEqual(2 * BLOCK_BYTES)
  })
})
