import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { StateVersion } from '../../../../src/engine/api/data.ts'
import { ReplicaPool } from '../../../../src/engine/replication/leases/replica-pool.ts'
import { log, Sandbox } from '../../storage/state/helpers.ts'

const { signal } = new AbortController()

/** The first copy of the large state waits for `finishCopy`. */
async function openPool(isWritable = false) {
  const box = new Sandbox()
  const state = await box.open()
  box.write('large', '')
  fs.truncateSync(box.path('large'), 16 * 1024 * 1024)
  const agreedState = { current: null as StateVersion | null, onChange: () => {} }
  let finishCopy = (): void => {}
  const orphansEnded = new Promise<void>((resolve) => (finishCopy = resolve))
  const beforeRemoval = vi.fn(async (_: string) => {})
  const pool = new ReplicaPool({
    onSweep: async () => {},
    startMs: () => 0,
    isStarting: () => false,
    state,
    agreedState,
    replicasMax: 2,
    isWritable,
    orphansEnded,
    beforeRemoval,
    log
  })
  onTestFinished(async () => {
    finishCopy()
    await pool.stop()
    await box.destroy()
  })
  const attest = async (seq: number) => {
    box.write('seq', String(seq))
    const { root } = await state.scan()
    const tree = state.scannedTree ?? state.committedTree
    // As in a node, the snapshot then lags behind the commit.
    await state.preserve()
    agreedState.current = { seq, timeMs: seq, root, tree, configHash: '', ledger: { seq, lcl: '', timeMs: seq } }
    agreedState.onChange()
    return async () => {
      await state.commit(root)
      agreedState.onChange()
    }
  }
  const agree = async (seq: number) => (await attest(seq))()
  await agree(1)
  const lease = async (seq: number) => {
    const lent = await pool.lease({ seq, timeMs: 0 }, signal)
    return { lent, seen: fs.readFileSync(join(lent.stateDir, 'seq'), 'utf8') }
  }
  return { state, attest, agree, lease, finishCopy, beforeRemoval }
}

describe('reads of a large state', () => {
  it('run on the snapshot until the first replica is ready', async () => {
    const { state, lease, finishCopy, beforeRemoval } = await openPool()
    const { lent, seen } = await lease(1)
    await lent.release()
    expect([lent.stateDir, seen, lent.isOvertaken]).toEqual([state.snapshotDir, '1', false])
    finishCopy()
    await vi.waitFor(() => expect(beforeRemoval).toHaveBeenCalledWith(state.snapshotDir), 60_000)
    expect((await lease(1)).lent.stateDir).not.toBe(state.snapshotDir)
  })

  it('hold up no write to it, and neither they nor their programs count after one', async () => {
    const { state, agree, lease, beforeRemoval } = await openPool()
    const { lent } = await lease(1)
    await agree(2)
    await state.writeBack()
    const next = lease(2).then(({ seen }) => [seen, beforeRemoval.mock.calls.flat()])
    await new Promise(setImmediate)
    await lent.release()
    expect(lent.isOvertaken).toBe(true)
    expect(await next).toEqual(['2', [state.snapshotDir]])
  })

  it('wait until the snapshot has the state that they need', async () => {
    const { attest, lease } = await openPool()
    const commit = await attest(2)
    const waiting = lease(2)
    await new Promise(setImmediate)
    await commit()
    expect((await waiting).seen).toBe('2')
  })

  it('never get the snapshot if they could write to it', async () => {
    const { state, lease, finishCopy } = await openPool(true)
    await state.writeBack()
    const waiting = lease(1)
    finishCopy()
    expect((await waiting).lent.stateDir).not.toBe(state.snapshotDir)
  })
})
