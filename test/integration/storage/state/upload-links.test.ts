import fs from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ReplicaPool } from '../../../../src/engine/replication/leases/replica-pool.ts'
import { hashState, Replica, type StateStore } from '../../../../src/storage/state/index.ts'
import { fakeDiskRoom } from '../../../helpers/disk-room.ts'
import { DISK_DIR, listTree, log, makeBytes, Sandbox, uploadPath } from '../../../unit/storage/state/helpers.ts'

const { signal } = new AbortController()
const MB = 1_000_000
const FIRST = uploadPath(1)
const inodeOf = (dir: string, file: string) => fs.statSync(join(dir, file)).ino

async function open(uploads = 1, bytes = 100_000) {
  const box = new Sandbox(DISK_DIR)
  const state = await box.open()
  const replicas: Replica[] = []
  onTestFinished(async () => {
    vi.restoreAllMocks()
    for (const replica of replicas) await replica.remove()
    await box.destroy()
  })
  const upload = (id: number, seed = id) => {
    box.write(uploadPath(id), makeBytes(bytes, seed))
    box.write(uploadPath(id, 'json'), `{"seed":${seed}}`)
  }
  const commit = async () => state.commit((await state.scan()).root)
  const addReplica = async (isWritable = false) => {
    const replica = new Replica(state, { name: `${replicas.length}`, isWritable, log })
    replicas.push(replica)
    await replica.update(state.committedTree, signal)
    return replica
  }
  for (let id = 1; id <= uploads; id++) upload(id)
  await commit()
  // The store remembers only the last change, so the uploads have to come from the snapshot.
  box.write('db', 'rows')
  await commit()
  return { box, state, upload, commit, addReplica }
}

/** Changes the snapshot as a failing disk does: the file's mtime stays. */
async function rot(state: StateStore, before: () => Promise<unknown>): Promise<void> {
  const file = join(state.snapshotDir, FIRST)
  fs.utimesSync(file, 1000, 1000)
  await state.examine()
  await before()
  fs.writeFileSync(file, 'rot', { flag: 'r+' })
  fs.utimesSync(file, 1000, 1000)
}

describe('the uploads of replicas', () => {
  it('are links to the snapshot, which shares nothing with the state or a writable replica', async () => {
    const { box, state, addReplica } = await open()
    const [one, two, writable] = [await addReplica(), await addReplica(), await addReplica(true)]
    const links = (file: string) =>
      [box.stateDir, state.snapshotDir, one.stateDir, two.stateDir, writable.stateDir].map(
        (dir) => fs.statSync(join(dir, file)).nlink
      )
    expect(links(FIRST)).toEqual([1, 3, 3, 3, 1])
    expect(links('db')).toEqual([1, 1, 1, 1, 1])
  })

  it('become links after a read that came before their commit', async () => {
    const { box, state, upload, commit, addReplica } = await open()
    const replica = await addReplica()
    upload(2)
    await state.scan()
    await state.preserve()
    await replica.update(state.scannedTree!, signal)
    expect(listTree(replica.stateDir)).toEqual(listTree(box.stateDir))
    await commit()
    box.write('db', 'more rows')
    await commit()
    await replica.update(state.committedTree, signal)
    expect(inodeOf(replica.stateDir, uploadPath(2))).toBe(inodeOf(state.snapshotDir, uploadPath(2)))
  })

  it('keep their version, whatever ledgers and other replicas do to them', async () => {
    const step = fc.record({
      action: fc.constantFrom('upload', 'append', 'chmod', 'remove'),
      id: fc.nat(2),
      reader: fc.nat(2),
      end: fc.constantFrom('commit', 'writeBack', 'rollback')
    })
    const property = fc.property(fc.array(step, { minLength: 12, maxLength: 20 }), async (steps) => {
      const { box, state, upload, addReplica } = await open(2, 70_000)
      const replicas = [await addReplica(), await addReplica(), await addReplica()]
      const roots: (string | null)[] = replicas.map(() => state.committedRoot)
      for (const [seed, { action, id, reader, end }] of steps.entries()) {
        const file = box.path(uploadPath(id))
        if (action === 'upload' || !fs.existsSync(file)) upload(id, seed)
        else if (action === 'append') fs.appendFileSync(file, 'more')
        else if (action === 'chmod') fs.chmodSync(file, fs.statSync(file).mode ^ 0o100)
        else fs.rmSync(file)
        const { root } = await state.scan()
        await state.preserve()
        const updating = replicas[reader]!.update(state.scannedTree!, signal)
        await (end === 'rollback' ? state.rollback() : state.commit(root))
        if (end === 'writeBack') await state.writeBack()
        roots[reader] = (await updating) ? root : null
        for (const [at, { stateDir }] of replicas.entries())
          if (roots[at] !== null) expect((await hashState(stateDir)).root).toBe(roots[at])
        expect(state.isIntact).toBe(true)
      }
      expect(await state.recover(state.committedRoot, { reread: true })).toBe('clean')
    })
    await fc.assert(property, process.env.HP_LONG ? { numRuns: 100 } : { seed: 1, numRuns: 4 })
  }, 600_000)

  it('are not read again at the next start', async () => {
    const { box, state, addReplica } = await open()
    await (await addReplica()).remove()
    await state.close()
    const opened = vi.spyOn(fs, 'openSync')
    await box.open()
    expect(opened.mock.calls.map(([file]) => file)).not.toContain(join(state.snapshotDir, FIRST))
  })

  it('are not linked if they are damaged', async () => {
    const { state, addReplica } = await open()
    await rot(state, async () => {})
    const replica = await addReplica()
    expect(inodeOf(replica.stateDir, FIRST)).not.toBe(inodeOf(state.snapshotDir, FIRST))
    expect(await replica.update(state.committedTree, signal)).toBe(false)
  })

  it('are scrubbed with the snapshot, and reads get the repaired file', async () => {
    const { box, state } = await open()
    const ledger = { seq: 1, lcl: '', timeMs: 1 }
    const current = { ...ledger, root: state.committedRoot, tree: state.committedTree, configHash: '', ledger }
    const pool = new ReplicaPool({
      state,
      agreedState: { current, onChange: () => {} },
      replicasMax: 1,
      isWritable: false,
      onSweep: async () => {},
      beforeRemoval: async () => {},
      startMs: () => 0,
      isStarting: () => false,
      log
    })
    await rot(state, async () => (await pool.lease(current, signal)).release())
    expect(await state.findDamage(state.beginVerifying('snapshot'), 100)).toBe(FIRST)
    expect(await state.repair('snapshot')).toBe(true)
    const lease = await pool.lease(current, signal)
    expect(listTree(lease.stateDir)).toEqual(listTree(box.stateDir))
    await lease.release()
    await pool.stop()
  })

  it('are copies on a file system without hard links', async () => {
    const { box, addReplica } = await open()
    vi.spyOn(fs, 'linkSync').mockImplementation(() => {
      throw Object.assign(new Error('operation not permitted'), { code: 'EPERM' })
    })
    expect(listTree((await addReplica()).stateDir)).toEqual(listTree(box.stateDir))
  })
})

it('a half-empty disk has room for a replica, also if nothing can be linked', async () => {
  const { box, state, addReplica } = await open(2, MB)
  fakeDiskRoom(box.dir)(4.2 * MB, 8.4 * MB)
  expect((await hashState((await addReplica(true)).stateDir)).root).toBe(state.committedRoot)
})
