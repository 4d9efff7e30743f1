import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { withFd } from '../../../../src/base/util/files.ts'
import { DirectoryCopy } from '../../../../src/cli/debug/replay/copy.ts'
import { KeptStates } from '../../../../src/cli/debug/replay/kept-states.ts'
import { Checkpoints, findSurplus } from '../../../../src/engine/replication/history/checkpoints.ts'
import { type Checkpoint, listCheckpoints } from '../../../../src/storage/state/checkpoint-files.ts'
import { copyTree, hashState, listUndoRecords, stepBack } from '../../../../src/storage/state/index.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { log, ZERO } from '../../storage/ledger/chain.ts'
import { openState } from './helpers.ts'

/** Each offer goes to a new instance, as after a restart, which has no rest to wait for. */
async function open(historyStateBytes: number) {
  const { dir, state, write } = await openState()
  const offer = async (seq: number, first = 1) => {
    const config = { dir, history: 400, historyStateBytes }
    const { signal } = new AbortController()
    const checkpoints = new Checkpoints({ config, state, ledgers: { first: () => first }, log, signal })
    checkpoints.executing({ ...ZERO.header, seq, result: { ...ZERO.header.result, stateRoot: state.committedRoot } })
    await checkpoints.idle()
    return (await listCheckpoints(dir)).map((checkpoint) => checkpoint.seq)
  }
  return { dir, state, write, offer }
}

it('keeps the state of its ledger while the next commit overwrites it', async () => {
  const { dir, state, write, offer } = await open(10_000_000)
  const root = await write({ 'deep/big': randomBytes(1_000_000), empty: '', last: 'old' })
  await state.commit(root)
  const next = await write({ 'deep/big': 'short', last: 'new' })
  await Promise.all([offer(1), state.commit(next)])
  const [checkpoint] = await listCheckpoints(dir)
  expect((await hashState(checkpoint!.path)).root).toBe(root)
})

it('follows the history and the budget', async () => {
  const { state, write, offer } = await open(2 * 4096)
  await state.commit(await write({ file: 'small' }))
  expect(await offer(1)).toEqual([1])
  expect(await offer(100)).toEqual([1])
  expect(await offer(101)).toEqual([1, 101])
  expect(await offer(201)).toEqual([1, 201])
  expect(await offer(450, 50)).toEqual([201, 450])
  await state.commit(await write({ second: 'too much' }))
  expect(await offer(550, 150)).toEqual([201, 450])
})

it('adds one where all nodes start an adapted server anew', async () => {
  const { dir, state, write } = await open(10_000_000)
  const stateRoot = await write({ file: 'small' })
  await state.commit(stateRoot)
  const { signal } = new AbortController()
  const parts = { state, ledgers: { first: () => 1 }, runner: { needsCoordinatedRestart: true }, log, signal }
  const checkpoints = new Checkpoints({ ...parts, config: { dir, history: 400, historyStateBytes: 10_000_000 } })
  // While this clock stands, a checkpoint needs no rest.
  const clock = vi.spyOn(performance, 'now').mockReturnValue(1)
  onTestFinished(() => clock.mockRestore())
  for (const [index, minute] of [3, 4, 5, 6, 10].entries()) {
    const result = { ...ZERO.header.result, stateRoot }
    checkpoints.executing({ ...ZERO.header, seq: index + 1, timeMs: 60_000 * minute, result })
    await checkpoints.idle()
  }
  expect((await listCheckpoints(dir)).map(({ seq }) => seq)).toEqual([1, 3])
})

it('leads back to each recent state, from a copy of the snapshot that was made during later commits', async () => {
  const { dir, state, write } = await openState()
  const config = { dir, history: 400, historyStateBytes: 40_000_000 }
  const checkpoints = new Checkpoints({
    config,
    state,
    ledgers: { first: () => 1 },
    log,
    signal: new AbortController().signal
  })
  const at = (name: string): string => join(state.stateDir, name)
  const patch = (position: number) => withFd(fs.openSync(at('big'), 'r+'), (fd) => fs.writeSync(fd, 'patch', position))
  const steps = [
    () => write({ big: randomBytes(300_000), 'folder/a': 'a', 'folder/b': 'b' }),
    () => patch(65_534),
    () => fs.truncateSync(at('big'), 70_000),
    () => patch(200_000),
    () => fs.chmodSync(at('folder/a'), 0o755),
    () => fs.rmSync(at('folder'), { recursive: true }),
    () => write({ folder: 'now a file' }),
    () => fs.symlinkSync('big', at('link')),
    () => write({ big: randomBytes(9_000_000) }),
    () => patch(0)
  ]
  const roots: string[] = []
  const mixed = join(dir, 'mixed')
  for (const [index, step] of steps.entries()) {
    const result = { ...ZERO.header.result, stateRoot: state.committedRoot }
    checkpoints.executing({ ...ZERO.header, seq: roots.push(state.committedRoot), result })
    await checkpoints.idle()
    await step()
    const { root } = await state.scan()
    // Only a preserved state is written from memory.
    if (index % 3 > 0) await state.preserve()
    await state.commit(root)
    await state.writeBack()
    if (index === 3) await copyTree(join(state.snapshotDir, 'folder'), join(mixed, 'folder'))
  }
  await copyTree(join(state.snapshotDir, 'big'), join(mixed, 'big'))
  for (const [index, root] of roots.entries()) {
    const copy = join(dir, `copy-${index}`)
    await copyTree(index < 4 ? mixed : state.snapshotDir, copy)
    await stepBack(dir, index + 1, { dir: copy, scratchDir: dir })
    expect((await hashState(copy)).root, `ledger ${index + 1}`).toBe(root)
  }
  expect((await listUndoRecords(dir)).at(-1)?.bytes).toBe(4096)
})

it('keeps the undo log within its share, and erases it with the ledgers', async () => {
  const { dir, state, write } = await openState()
  let first = 1
  const config = { dir, history: 400, historyStateBytes: 4 * 3 * 4096 }
  const checkpoints = new Checkpoints({
    config,
    state,
    ledgers: { first: () => first },
    log,
    signal: new AbortController().signal
  })
  const listSeqs = async () => (await listUndoRecords(dir)).map(({ seq }) => seq)
  const execute = async (seq: number, file: string) => {
    checkpoints.executing({ ...ZERO.header, seq, result: { ...ZERO.header.result, stateRoot: state.committedRoot } })
    await checkpoints.idle()
    await state.commit(await write({ file }))
  }
  for (let seq = 1; seq <= 5; seq++) await execute(seq, `${seq}`)
  expect(await listSeqs()).toEqual([3, 4, 5])
  // After a rollback, release 0.13 erases only the folders that have the name of a checkpoint.
  expect(fs.readdirSync(join(dir, 'hist/checkpoints')).filter((name) => !/^\d+-\d+$/.test(name))).toEqual([])
  expect((await listCheckpoints(dir)).map(({ seq }) => seq)).toEqual([1])
  first = 5
  await checkpoints.removePruned()
  expect(await listSeqs()).toEqual([5])
  await execute(6, 'large'.repeat(5000))
  await execute(7, 'overwrites too much')
  expect(await listSeqs()).toEqual([])
})

it('lets a replay start at a ledger that has left the state as it was, with no older record or checkpoint', async () => {
  const { dir, state, write } = await openState()
  const before = await write({ file: 'too large for a checkpoint'.repeat(1000) })
  await state.commit(before)
  const { signal } = new AbortController()
  const config = { dir, history: 400, historyStateBytes: 40_000, users: {} }
  const checkpoints = new Checkpoints({ config, state, ledgers: { first: () => 1 }, log, signal })
  checkpoints.executing({ ...ZERO.header, seq: 8, result: { ...ZERO.header.result, stateRoot: before } })
  await checkpoints.idle()
  const after = await write({ added: '' })
  await state.commit(after)
  const copy = new DirectoryCopy(config as never, await makeTempDir(), signal)
  onTestFinished(() => copy.close())
  const source = { first: 1, tip: 9, rootAt: async (seq: number) => (seq < 9 ? before : after), export: async () => {} }
  expect(await (await KeptStates.find(source, copy)).start(5, 8)).toBe(5)
})

it('thins out old checkpoints, but keeps the first', () => {
  let kept: Checkpoint[] = []
  for (let seq = 1; seq <= 1000; seq++) {
    const added = { seq, bytes: 1, path: '' }
    const surplus = findSurplus(kept, added, 100)
    kept = [...kept.filter((old) => !surplus.includes(old)), added]
  }
  const seqs = kept.map(({ seq }) => seq)
  expect([seqs.length, seqs[0], ...seqs.slice(-3)]).toEqual([32, 1, 998, 999, 1000])
  expect(seqs[1]).toBeLessThan(500)
})
