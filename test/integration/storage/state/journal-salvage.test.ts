import fs from 'node:fs'
import path from 'node:path'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { hashState } from '../../../../src/storage/state/index.ts'
import { HEADER_BYTES } from '../../../../src/storage/state/snapshot/journal-frames.ts'
import { StateStore } from '../../../../src/storage/state/store.ts'
import { log, quickDir, Sandbox } from '../../../unit/storage/state/helpers.ts'

vi.setConfig({ testTimeout: 120_000 })
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

/** Four agreed ledgers and a fifth result in the journal. The snapshot has taken in the first `written` of them. */
async function crash(written: number, padding = 0) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  const box = new Sandbox(quickDir(2 ** 26))
  onTestFinished(() => box.destroy())
  const store = await box.open()
  const roots: string[] = []
  for (let ledger = 1; ledger <= 5; ledger++) {
    box.write('shared', `draw ${ledger}`)
    box.write(`own${ledger}`, `content ${ledger}${'.'.repeat(padding)}`)
    roots.push((await store.scan()).root)
    await store.preserve()
    if (ledger < 5) await store.commit(roots.at(-1)!)
    if (ledger === written) await store.writeBack()
  }
  const journal = fs.readFileSync(path.join(box.metaDir, 'journal'))
  const [metaDir, stateDir] = [path.join(box.dir, 'crashed'), path.join(box.dir, 'lost')]
  /** Starts without a state directory, as after a power cut. */
  const restart = (bytes: Buffer, prepare = (_metaDir: string) => {}) => {
    for (const dir of [metaDir, stateDir]) fs.rmSync(dir, { recursive: true, force: true })
    fs.cpSync(box.metaDir, metaDir, { recursive: true })
    fs.writeFileSync(path.join(metaDir, 'journal'), bytes)
    prepare(metaDir)
    return StateStore.open({ stateDir, metaDir, log })
  }
  const expectAll = async (opened: StateStore, where?: string) => {
    expect([opened.committedRoot, opened.preservedRoot, opened.isIntact], where).toEqual([roots[3], roots[4], true])
    expect(await opened.examine(roots[4])).toBe(roots[4])
    await opened.close()
  }
  const endOf = (kind: string, ledger: number) => {
    const mark = journal.indexOf(`"root":"${roots[ledger - 1]}"}`, journal.indexOf(`content ${ledger}`))
    return (kind === 'result' ? mark : journal.indexOf(`"root":"${roots[ledger - 1]}"}`, mark + 1)) + 74
  }
  return { box, roots, journal, restart, expectAll, endOf }
}

const flip = (bytes: Buffer, at: number) => Buffer.from(bytes).fill(bytes[at]! ^ 0x10, at, at + 1)

it('loses nothing to damage in a group that the snapshot has taken in', async () => {
  const { journal, restart, expectAll, endOf } = await crash(2)
  for (let at = HEADER_BYTES; at < endOf('commit', 2); at += 23)
    await expectAll(await restart(flip(journal, at)), `${at}`)
})

it('loses nothing to damage in a mark, or in the header apart from its salt', async () => {
  const { journal, restart, expectAll, endOf } = await crash(2)
  const places = [0, HEADER_BYTES - 20, HEADER_BYTES - 1, endOf('result', 3) - 9, endOf('result', 3) + 3]
  for (const at of [...places, endOf('commit', 4) - 9]) await expectAll(await restart(flip(journal, at)), `${at}`)
})

it('finishes a write-back that a kill has cut short', async () => {
  const { journal, restart, expectAll } = await crash(2)
  const cutShort = (dir: string) => fs.writeFileSync(path.join(dir, 'snapshot', 'own3'), 'cont')
  await expectAll(await restart(flip(journal, journal.indexOf('content 2')), cutShort))
})

it('reads around a sector that the disk cannot read', async () => {
  const { journal, restart, expectAll } = await crash(2, 20_000)
  const read = fs.readSync
  const spoil = (dir: string) => {
    const { ino } = fs.statSync(path.join(dir, 'journal'))
    // The link keeps another file from getting the same inode.
    fs.linkSync(path.join(dir, 'journal'), path.join(dir, 'spoilt'))
    vi.spyOn(fs, 'readSync').mockImplementation(((fd: number, ...rest: [Buffer, number, number, number]) => {
      const [, , length, at] = rest
      if (fs.fstatSync(fd).ino === ino && at <= 9000 && at + length > 9000)
        throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
      return read(fd, ...rest)
    }) as typeof read)
  }
  await expectAll(await restart(journal, spoil))
})

it('applies no group that depends on a damaged one', async () => {
  const { roots, journal, restart } = await crash(2)
  const store = await restart(flip(journal, journal.indexOf('content 4')))
  expect([store.committedRoot, store.preservedRoot]).toEqual([roots[2], undefined])
  expect((await hashState(store.snapshotDir)).root).toBe(roots[2])
  await store.close()
})

it('sets the whole damaged journal aside', async () => {
  const { journal, restart } = await crash(2)
  const damaged = flip(journal, journal.indexOf('content 1'))
  const store = await restart(damaged)
  await store.close()
  const aside = path.join(store.metaDir, '..', 'set-aside')
  expect(fs.readdirSync(aside).map((name) => fs.readFileSync(path.join(aside, name)))).toEqual([damaged])
})
