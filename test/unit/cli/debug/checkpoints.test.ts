import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Checkpoints, findSurplus } from '../../../../src/engine/replication/history/checkpoints.ts'
import { type Checkpoint, listCheckpoints } from '../../../../src/storage/state/checkpoint-files.ts'
import { hashState } from '../../../../src/storage/state/index.ts'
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
