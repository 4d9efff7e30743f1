import fs from 'node:fs'
import path from 'node:path'
import * as fc from 'fast-check'
import { expect, it, vi } from 'vitest'
import { SnapshotJournal } from '../../../../src/storage/state/snapshot/journal.ts'
import { StateStore } from '../../../../src/storage/state/store.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { listTree, log, makeBytes, quickDir, Sandbox } from '../../../unit/storage/state/helpers.ts'
import { mutate, mutation } from '../../../unit/storage/state/model.ts'

const copyTree = (from: string, to: string) => {
  fs.rmSync(to, { recursive: true, force: true })
  fs.cpSync(from, to, { recursive: true, verbatimSymlinks: true })
}

it('brings a snapshot from any state on the way to the last root of the journal, as after a power failure', async () => {
  const rounds = fc.array(fc.array(mutation, { minLength: 1, maxLength: 8 }), { minLength: 2, maxLength: 6 })
  await fc.assert(
    fc.property(rounds, fc.nat(), fc.boolean(), async (steps, pick, withLarge) => {
      const box = new Sandbox(quickDir(2 ** 30))
      try {
        const store = await box.open()
        const saved: string[] = []
        const roots: string[] = []
        for (const [round, step] of steps.entries()) {
          for (const one of step) mutate(box.stateDir, one)
          // Too large for the journal: it goes through a prepared file, and the journal is emptied.
          if (withLarge && round === 0) box.write('large/file', makeBytes(9_000_000, round))
          else if (withLarge && round === 1) fs.truncateSync(box.path('large/file'), 8_900_000)
          const { root } = await store.scan()
          await store.commit(root)
          saved.push(path.join(box.dir, `snapshot${round}`))
          copyTree(store.snapshotDir, saved[round]!)
          roots.push(root)
        }
        // What the disk may hold: the journal to its end, the snapshot of any commit since the journal was emptied.
        const crashed = path.join(box.dir, 'crashed')
        copyTree(box.metaDir, crashed)
        copyTree(saved[pick % saved.length]!, path.join(crashed, 'snapshot'))
        const expected = listTree(box.stateDir)
        const reopened = await StateStore.open({ stateDir: path.join(box.dir, 'other'), metaDir: crashed, log })
        expect(reopened.committedRoot).toBe(roots.at(-1))
        expect(await reopened.recover(roots.at(-1)!)).toMatch(/clean|restored/)
        expect(listTree(path.join(box.dir, 'other'))).toEqual(expected)
        await reopened.close()
      } finally {
        await box.destroy()
      }
    }),
    { numRuns: 20 }
  )
}, 120_000)

it('takes a journal that is cut or damaged anywhere for one of its roots', async () => {
  const box = new Sandbox(quickDir(2 ** 30))
  try {
    const store = await box.open()
    const { root: empty } = await store.scan()
    const roots = [empty]
    const before = path.join(box.dir, 'before')
    copyTree(store.snapshotDir, before)
    for (let i = 0; i < 3; i++) {
      box.write(`f${i}`, makeBytes(1000 + i, i))
      const { root } = await store.scan()
      await store.commit(root)
      roots.push(root)
    }
    const journal = fs.readFileSync(path.join(box.metaDir, 'journal'))
    const seen = new Set<string>()
    const crashed = path.join(box.dir, 'crashed')
    const variants: Buffer[] = [journal]
    for (let at = 0; at < journal.length; at += 97) variants.push(journal.subarray(0, at), flip(journal, at))
    for (const damaged of variants) {
      copyTree(box.metaDir, crashed)
      copyTree(before, path.join(crashed, 'snapshot'))
      fs.writeFileSync(path.join(crashed, 'journal'), damaged)
      const reopened = await StateStore.open({ stateDir: path.join(box.dir, 'other'), metaDir: crashed, log })
      expect(roots).toContain(reopened.committedRoot)
      seen.add(reopened.committedRoot)
      await reopened.close()
    }
    expect(seen.size).toBe(roots.length)
  } finally {
    await box.destroy()
  }
}, 120_000)

it('keeps a complete snapshot whichever bit of its journal is wrong', async () => {
  const box = new Sandbox(quickDir(16 * 1024 * 1024))
  try {
    const store = await box.open()
    let root = ''
    for (let i = 0; i < 3; i++) {
      box.write('file', `content ${i}`)
      root = (await store.scan()).root
      await store.commit(root)
    }
    const expected = listTree(store.snapshotDir)
    const journal = fs.readFileSync(path.join(box.metaDir, 'journal'))
    const crashed = path.join(box.dir, 'crashed')
    const stateDir = path.join(box.dir, 'other')
    for (let at = 0; at < journal.length; at += 5) {
      copyTree(box.metaDir, crashed)
      fs.writeFileSync(path.join(crashed, 'journal'), flip(journal, at))
      fs.rmSync(stateDir, { recursive: true, force: true })
      const reopened = await StateStore.open({ stateDir, metaDir: crashed, log })
      expect(reopened.committedRoot, `byte ${at}`).toBe(root)
      expect(await reopened.recover(root)).toBe('restored')
      expect(listTree(stateDir)).toEqual(expected)
      await reopened.close()
    }
  } finally {
    await box.destroy()
  }
}, 120_000)

it('takes no content of files for the rest of a group that led to an older state', async () => {
  const box = new Sandbox()
  try {
    const store = await box.open()
    box.write('file', 'one')
    const old = (await store.scan()).root
    await store.commit(old)
    const before = path.join(box.dir, 'before')
    copyTree(store.snapshotDir, before)
    box.write('file', 'two')
    const { root } = await store.scan()
    await store.commit(root)
    const { size } = fs.statSync(path.join(box.metaDir, 'journal'))
    box.write('note', `{"kind":"commit","root":"${old}"}`)
    await store.commit((await store.scan()).root)
    // A power cut: the last group is not whole, and nothing of the snapshot's changes had come to the disk.
    const crashed = path.join(box.dir, 'crashed')
    copyTree(box.metaDir, crashed)
    copyTree(before, path.join(crashed, 'snapshot'))
    fs.truncateSync(path.join(crashed, 'journal'), fs.statSync(path.join(crashed, 'journal')).size - 1)
    expect(fs.statSync(path.join(crashed, 'journal')).size).toBeGreaterThan(size)
    const reopened = await StateStore.open({ stateDir: path.join(box.dir, 'other'), metaDir: crashed, log })
    expect(reopened.committedRoot).toBe(root)
    await reopened.close()
  } finally {
    await box.destroy()
  }
})

it('is none when the disk cannot read it, and leaves no file open', NEEDS_LINUX, async () => {
  const box = new Sandbox()
  const file = path.join(box.dir, 'journal')
  const countOpen = () => fs.readdirSync('/proc/self/fd').length
  try {
    const journal = await SnapshotJournal.create(file, '00'.repeat(32))
    journal.close()
    const before = countOpen()
    vi.spyOn(fs, 'readSync').mockImplementation(() => {
      throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
    })
    expect(await SnapshotJournal.open(file)).toBeUndefined()
    expect(countOpen()).toBe(before)
  } finally {
    vi.restoreAllMocks()
    await box.destroy()
  }
})

function flip(bytes: Buffer, at: number): Buffer {
  const copy = Buffer.from(bytes)
  copy.writeUInt8(copy.readUInt8(at) ^ 0x10, at)
  return copy
}

it('rewrites the groups that it reads back, because pages that a failed sync left unwritten count as clean', async () => {
  const box = new Sandbox()
  const file = path.join(box.dir, 'journal')
  const past = new Date(1_000_000_000_000)
  try {
    const journal = await SnapshotJournal.create(file, '00'.repeat(32))
    await journal.append({ kind: 'remove', path: 'a' })
    await journal.commit('11'.repeat(32))
    journal.close()
    const bytes = fs.readFileSync(file)
    fs.utimesSync(file, past, past)
    const found = await SnapshotJournal.open(file)
    expect(found?.root).toBe('11'.repeat(32))
    found?.close()
    expect(fs.statSync(file).mtimeMs).toBeGreaterThan(past.getTime())
    expect(fs.readFileSync(file)).toEqual(bytes)
  } finally {
    await box.destroy()
  }
})
