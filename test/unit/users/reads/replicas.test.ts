import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { StateVersion } from '../../../../src/engine/api/data.ts'
import { ReplicaPool } from '../../../../src/engine/replication/leases/replica-pool.ts'
import { BLOCK_BYTES, type DirNode, Replica } from '../../../../src/storage/state/index.ts'
import { BlockSource } from '../../../../src/storage/state/snapshot/source.ts'
import { listTree, log, makeBytes, Sandbox } from '../../storage/state/helpers.ts'

const { signal } = new AbortController()

async function openState(isWritable = false) {
  const box = new Sandbox()
  const state = await box.open()
  const replica = new Replica(state, { name: 'test', isWritable, log })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await replica.remove()
    await box.destroy()
  })
  const commit = async (files: Record<string, string | Uint8Array>): Promise<DirNode> => {
    for (const [name, content] of Object.entries(files)) box.write(name, content)
    await state.commit((await state.scan()).root)
    return state.committedTree
  }
  const expectComplete = async (tree: DirNode): Promise<void> => {
    expect(await replica.update(tree, signal)).toBe(true)
    expect(listTree(replica.stateDir)).toEqual(listTree(box.stateDir))
  }
  return { box, state, replica, commit, expectComplete }
}

const MANY = Object.fromEntries(Array.from({ length: 30 }, (_, index) => [`dir/${index}`, `file ${index}`]))

describe('a replica', () => {
  it('copies only the blocks that changed, also before their commit', async () => {
    const { box, state, commit, expectComplete } = await openState()
    const large = makeBytes(5 * BLOCK_BYTES, 1)
    fs.symlinkSync('dir/1', box.path('link'))
    await expectComplete(await commit({ ...MANY, large }))
    box.write('large', large.fill(0, BLOCK_BYTES, 2 * BLOCK_BYTES), 0o755)
    fs.rmSync(box.path('dir/2'))
    await state.scan()
    const read = vi.spyOn(BlockSource.prototype, 'read')
    await expectComplete(state.scannedTree as DirNode)
    expect(read).toHaveBeenCalledTimes(1)
  })

  it('completes an update that a commit has overtaken', async () => {
    const { replica, commit, expectComplete } = await openState()
    const old = await commit({ returns: 'one', shrinks: makeBytes(3 * BLOCK_BYTES, 1), zeroed: 'x' })
    await commit({ returns: 'two', shrinks: 'small', zeroed: Buffer.alloc(2 * BLOCK_BYTES) })
    expect(await replica.update(old, signal)).toBe(false)
    await expectComplete(await commit({ returns: 'one' }))
  })

  it('takes nothing from a damaged snapshot, and has it repaired', async () => {
    const { state, replica, commit, expectComplete } = await openState()
    // The store remembers only the last of these changes, so the file has to come from the snapshot.
    await commit({ file: 'good' })
    const tree = await commit({ other: 'later' })
    fs.writeFileSync(join(state.snapshotDir, 'file'), 'evil')
    for (let tries = 0; tries < 4; tries++) expect(await replica.update(tree, signal)).toBe(false)
    await expectComplete(await commit({}))
  })

  it('finds and undoes what a program has written', async () => {
    const { box, state, replica, commit, expectComplete } = await openState(true)
    const tree = await commit(MANY)
    const agreed = listTree(box.stateDir)
    const at = (name: string) => join(replica.stateDir, name)
    const replaceByLink = (name: string) => {
      fs.rmSync(at(name), { recursive: true })
      fs.symlinkSync(join(state.snapshotDir, name), at(name))
    }
    await expectComplete(tree)
    for (const harm of [
      () => fs.writeFileSync(at('dir/1'), 'FILE 1'),
      () => fs.writeFileSync(at('new'), ''),
      () => fs.truncateSync(at('dir/2'), 2 ** 40),
      () => fs.rmSync(at('dir/3')),
      () => replaceByLink('dir'),
      () => replaceByLink('')
    ]) {
      for (let scans = 0; scans < 4; scans++) expect(await replica.isUnchanged()).toBe(true)
      harm()
      expect(await replica.isUnchanged()).toBe(false)
      await expectComplete(tree)
    }
    expect(listTree(state.snapshotDir)).toEqual(agreed)
  })
})

describe('the pool of replicas', () => {
  async function openPool(isWritable = false, startMs = 0, isStarting = false) {
    const { state, commit } = await openState()
    const dir = join(state.metaDir, 'replicas')
    fs.mkdirSync(join(dir, '1/state/left-by-a-kill'), { recursive: true })
    const agreedState = { current: null as StateVersion | null, onChange: () => {} }
    const pool = new ReplicaPool({
      onSweep: async () => {},
      startMs: () => startMs,
      isStarting: () => isStarting,
      state,
      agreedState,
      replicasMax: 2,
      isWritable,
      beforeRemoval: async () => {},
      log
    })
    onTestFinished(() => pool.stop())
    const agree = async (seq: number) => {
      const tree = await commit({ seq: String(seq) })
      const ledger = { seq, lcl: '', timeMs: seq }
      agreedState.current = { seq, timeMs: seq, root: state.committedRoot, tree, configHash: '', ledger }
      agreedState.onChange()
    }
    await agree(1)
    return { dir, agree, pool, lease: (seq: number, timeMs = 0) => pool.lease({ seq, timeMs }, signal) }
  }
  const holding = (seq: number) => ({ seq: `file - ${seq}` })
  const fillDisk = () => {
    const full = { ...fs.statfsSync('.'), bavail: 1 }
    vi.spyOn(fs, 'statfsSync').mockReturnValue(full)
  }

  it("serves reads beside the replicas that an operator's queries hold", async () => {
    const { agree, lease, pool } = await openPool()
    const held = [await pool.lease({ seq: 1, timeMs: 0 }, signal, true)]
    await agree(2)
    held.push(await pool.lease({ seq: 2, timeMs: 0 }, signal, true))
    await agree(3)
    held.push(await lease(3))
    expect(held.map(({ stateDir }) => listTree(stateDir))).toEqual([1, 2, 3].map(holding))
    for (const each of held) await each.release()
  })

  it('keeps a lent state as it is while commits go on, within its bound', async () => {
    const { dir, agree, lease } = await openPool()
    const first = await lease(1)
    await agree(2)
    const second = await lease(2)
    await agree(3)
    const third = lease(3)
    await new Promise((resolve) => setTimeout(resolve, 200))
    expect([listTree(first.stateDir), listTree(second.stateDir)]).toEqual([holding(1), holding(2)])
    await first.release()
    expect(listTree((await third).stateDir)).toEqual(holding(3))
    expect(fs.readdirSync(dir)).toHaveLength(2)
  })

  it.each([
    ['a quick read', 200, false, 1],
    ['a start', 900, true, 1],
    ['a slow read', 900, false, 2]
  ])('weighs a wait for %s against a further replica with its program', async (_, heldMs, isStarting, replicas) => {
    const { dir, agree, lease } = await openPool(false, 1000, isStarting)
    const first = await lease(1)
    await agree(2)
    vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] })
    const second = lease(2)
    vi.advanceTimersByTime(heldMs)
    vi.useRealTimers()
    await first.release()
    await second
    await vi.waitFor(() => expect(fs.readdirSync(dir)).toHaveLength(replicas))
  })

  it.each([
    [2, 0],
    [0, 2]
  ])('waits for the state of ledger %d and time %d', async (seq, timeMs) => {
    const { agree, lease } = await openPool()
    await (await lease(1)).release()
    const waiting = lease(seq, timeMs)
    await agree(2)
    expect(listTree((await waiting).stateDir)).toEqual(holding(2))
  })

  it.each([false, true])('shares a replica unless reads can write to it: %s', async (isWritable) => {
    const { lease } = await openPool(isWritable)
    const [one, two] = await Promise.all([lease(1), lease(1)])
    expect(one.stateDir !== two.stateDir).toBe(isWritable)
  })

  it('leaves a tight disk to the ledgers', async () => {
    const { dir, lease } = await openPool()
    await (await lease(1)).release()
    fillDisk()
    await vi.waitFor(() => expect(fs.readdirSync(dir)).toEqual([]), 60_000)
    await expect(lease(1)).rejects.toThrow('too little disk space')
  })
})
