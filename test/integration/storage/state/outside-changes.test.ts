import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { measureDisk } from '../../../../src/base/system/disk-room.ts'
import { ENTRIES_MAX } from '../../../../src/base/util/set-aside.ts'
import { StateRepair } from '../../../../src/engine/replication/execution/state-repair.ts'
import { hashState, type StateStore } from '../../../../src/storage/state/index.ts'
import { IS_LONG } from '../../../helpers/long.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { DISK_DIR, listTree, log, makeBytes, Sandbox } from '../../../unit/storage/state/helpers.ts'

/** File times come from a clock that ticks at least every 10 ms. */
const nextTick = () => delay(12)

/** A guarded store, used in the order in which a node uses it. */
class Site {
  readonly box = new Sandbox(DISK_DIR)
  store!: StateStore

  async found(): Promise<this> {
    const { box } = this
    box.write('a', 'content')
    box.write('dir/b', makeBytes(200_000, 1))
    // From 16 entries on, inotify tells which to check.
    for (let index = 0; index < 20; index++) box.write(`many/${index}`, `file ${index}`)
    fs.symlinkSync('dir/b', box.path('link'))
    this.store = await box.open({ isGuarded: true })
    await this.store.commit((await this.store.scan()).root)
    return this
  }

  async execute(contract: () => void = () => {}): Promise<string> {
    const parts = { state: this.store, log, signal: new AbortController().signal }
    if (!(await new StateRepair(parts as never).undoOutsideChanges(this.store.committedRoot))) return 'not executed'
    this.store.expectWrites()
    contract()
    const { root } = await this.store.scan()
    await this.store.preserve()
    await nextTick()
    return root
  }

  async restart(meanwhile: () => void = () => {}): Promise<void> {
    const { preservedRoot, committedRoot } = this.store
    await this.store.close()
    await nextTick()
    meanwhile()
    this.store = await this.box.open({ isGuarded: true })
    if (preservedRoot === undefined) await this.store.recover(committedRoot)
    else expect(await this.store.examine(preservedRoot)).toBe(preservedRoot)
    await nextTick()
  }

  get tree() {
    return listTree(this.box.stateDir)
  }

  get aside() {
    const folder = path.join(this.box.dir, 'set-aside')
    return fs.existsSync(folder) ? listTree(folder) : {}
  }
}

function replace(file: string, make: (file: string) => void): void {
  fs.rmSync(file, { recursive: true })
  make(file)
}

describe('a change of the state directory from outside', { timeout: 120_000 }, () => {
  let site: Site
  const at = (name: string) => site.box.path(name)
  beforeEach(async () => {
    site = await new Site().found()
    for (let ledger = 0; ledger < 3; ledger++) await site.execute()
  })
  afterEach(() => site.box.destroy())

  const changes: [string, () => void, string, Record<string, string>][] = [
    ['a deleted file', () => fs.rmSync(at('many/3')), '"state/many/3" was deleted', {}],
    ['a deleted folder', () => fs.rmSync(at('dir'), { recursive: true }), '"state/dir" and 1 other were deleted', {}],
    ['the whole state deleted', () => fs.rmSync(at(''), { recursive: true }), 'were deleted', {}],
    ['an executable bit', () => fs.chmodSync(at('a'), 0o755), '"state/a" was edited', {}],
    [
      'an edit that keeps the size and the times',
      () => {
        const { atime, mtime } = fs.statSync(at('many/5'))
        fs.writeFileSync(at('many/5'), 'FILE 5')
        fs.utimesSync(at('many/5'), atime, mtime)
      },
      '"state/many/5" was edited',
      { 'state-edited-1/many/5': 'file - FILE 5' }
    ],
    [
      'an added folder',
      () => site.box.write('dir/new/file', 'mine'),
      '"state/dir/new" was added',
      { 'state-added-1/dir/new/file': 'file - mine' }
    ],
    [
      'a link that no state may have',
      () => fs.symlinkSync('/etc', at('out')),
      '"state/out" was added',
      { 'state-added-1/out': 'link /etc' }
    ],
    [
      'a file in the place of a folder',
      () => replace(at('dir'), (file) => fs.writeFileSync(file, 'mine')),
      '"state/dir" was edited',
      { 'state-edited-1/dir': 'file - mine' }
    ],
    [
      'another target of a link',
      () => replace(at('link'), (file) => fs.symlinkSync('a', file)),
      '"state/link" was edited',
      { 'state-edited-1/link': 'link a' }
    ],
    [
      'a link in the place of the state',
      () => replace(at(''), (file) => fs.symlinkSync('.', file)),
      '"state/" was added',
      { 'state-added-1/state': 'link .' }
    ]
  ]

  describe.each(changes)('%s', (_, change, what, kept) => {
    const expectUndone = (tree: Record<string, string>) => {
      expect(site.tree).toEqual(tree)
      expect(site.store.outsideChange?.what).toContain(what)
      expect(site.aside).toMatchObject(kept)
      expect(Object.keys(site.aside).length > 0).toBe(Object.keys(kept).length > 0)
    }

    it('is undone before the next execution', async () => {
      const { tree } = site
      change()
      expect(await site.execute(() => expectUndone(tree))).toBe(site.store.committedRoot)
    })

    it('is undone after a stop, and still reported after another', async () => {
      const { tree } = site
      await site.restart(change)
      await site.restart()
      expectUndone(tree)
    })

    it('is told from a result that waited for its commit at a stop', async () => {
      await site.execute(() => site.box.write('result', 'of the contract'))
      const { tree } = site
      await site.restart(change)
      expectUndone(tree)
      expect(Object.values(site.aside)).not.toContain(tree.result)
    })

    it('is kept when the result before it is rolled back', async () => {
      const { tree } = site
      await site.execute(() => site.box.write('void', 'of the contract'))
      change()
      await site.store.rollback()
      expectUndone(tree)
    })

    it('does not cost a result that waits for its commit', async () => {
      const root = await site.execute(() => {
        for (const name of ['a', 'many/3', 'dir/c']) site.box.write(name, 'unrepeatable')
        fs.rmSync(at('dir/c'))
      })
      const { tree } = site
      change()
      await site.store.commit(root)
      await site.execute(() => expectUndone(tree))
      expect(site.store.committedRoot).toBe(root)
    })
  })

  it('keeps a file whose name is not UTF-8', NEEDS_LINUX, async () => {
    const name = Buffer.from([0x2f, 0xff])
    fs.writeFileSync(Buffer.concat([Buffer.from(at('dir')), name]), 'mine')
    expect(await site.execute()).toBe(site.store.committedRoot)
    const folder = path.join(site.box.dir, 'set-aside/state-added-1/dir')
    expect(fs.readFileSync(Buffer.concat([Buffer.from(folder), name]), 'utf8')).toBe('mine')
  })

  /** Calls `interfere` while the store next writes a file back, or reads one that it has not seen change. */
  function duringNextOpen(interfere: () => void): void {
    const { openSync } = fs
    const spy = vi.spyOn(fs, 'openSync').mockImplementation((file, ...rest) => {
      if (String(file).startsWith(at('many'))) {
        spy.mockRestore()
        interfere()
      }
      return openSync(file, ...rest)
    })
  }

  it.each([
    ['a file', () => fs.rmSync(at('a'))],
    ['the folder that is being filled', () => fs.rmSync(at('many'), { recursive: true })]
  ])('is undone whole if a cleanup goes on meanwhile, and removes %s', async (_, remove) => {
    const { tree } = site
    fs.rmSync(at('many/3'))
    duringNextOpen(() => {
      remove()
      site.box.write('import', 'mine')
    })
    await site.execute(() => expect(site.tree).toEqual(tree))
    expect(site.store.outsideChange?.what).toMatch(/"state\/many(\/3)?" and \d+ others? were deleted/)
    expect(site.aside).toMatchObject({ 'state-added-1/import': 'file - mine' })
  })

  it('does not cost a waiting result if the cleanup goes on while that is put back', async () => {
    const root = await site.execute(() => site.box.write('many/3', 'unrepeatable'))
    const { tree } = site
    fs.rmSync(at('many/3'))
    duringNextOpen(() => fs.rmSync(at('many'), { recursive: true }))
    await site.store.commit(root)
    await site.execute(() => expect(site.tree).toEqual(tree))
  })

  it('does not cost a waiting result if it has only closed a folder', async () => {
    const root = await site.execute(() => site.box.write('dir/c', 'unrepeatable'))
    fs.chmodSync(at('dir'), 0)
    await site.store.commit(root)
    expect([await site.execute(), site.store.outsideChange]).toEqual([root, null])
  })

  it('is undone although a scan for a copy from peers has taken it in', async () => {
    const { tree } = site
    fs.rmSync(at('a'))
    site.box.write('import', 'mine')
    await site.store.scan()
    await site.execute(() => expect(site.tree).toEqual(tree))
    expect(site.aside).toMatchObject({ 'state-added-1/import': 'file - mine' })
  })

  it('is kept when a repair of damage finds it first', async () => {
    const { tree } = site
    site.box.write('import', 'mine')
    expect(await site.store.repair('state')).toBe(true)
    expect([site.tree, site.aside]).toMatchObject([tree, { 'state-added-1/import': 'file - mine' }])
  })

  it('is kept if it is a read-only folder', async () => {
    site.box.write('media/file', 'mine')
    fs.chmodSync(at('media'), 0o555)
    expect(await site.execute()).toBe(site.store.committedRoot)
    expect(site.aside).toMatchObject({ 'state-added-1/media/file': 'file - mine' })
  })

  it.each([
    ['an empty disk', { blocks: 1000, bavail: 1000 }],
    ['a disk that is nearly full', { blocks: 10_000, bavail: 100 }]
  ])('leaves room on %s if a script rewrites one file again and again', async (_, room) => {
    const { statfsSync } = fs
    const statfs = vi.spyOn(fs, 'statfsSync').mockImplementation((at) => ({ ...statfsSync(at), ...room }))
    onTestFinished(() => statfs.mockRestore())
    const size = (40 * measureDisk(site.box.dir).totalBytes) / room.blocks
    for (let index = 0; index < 24; index++) {
      site.box.write('export', makeBytes(size, index))
      await site.store.undoOutsideChanges(site.store.committedRoot)
    }
    const kept = ['state-added-1', 'state-added-22', 'state-added-23', 'state-added-24']
    expect(fs.readdirSync(path.join(site.box.dir, 'set-aside')).sort()).toEqual(kept)
    expect(kept).toEqual(expect.arrayContaining(site.store.outsideChange?.keptIn ?? ['none']))
  })

  it('is named if both copies have got it while the node was stopped', async () => {
    const { committedRoot, snapshotDir } = site.store
    const reopen = async (change: () => void) => {
      await site.store.close()
      await nextTick()
      change()
      site.store = await site.box.open({ isGuarded: true })
      return await site.store.recover(committedRoot)
    }
    const mark = () => {
      for (const dir of [at(''), at('dir'), snapshotDir]) fs.writeFileSync(path.join(dir, '.DS_Store'), '')
    }
    const strays = ['state/.DS_Store', 'state/dir/.DS_Store']
    for (const change of [mark, () => {}]) {
      expect(await reopen(change)).toBe('unknown')
      expect(site.store.newerFiles).toEqual(strays)
    }
    const remove = () => {
      for (const file of strays) fs.rmSync(path.join(at('..'), file))
    }
    expect(await reopen(remove)).toBe('restored')
    expect(site.store.newerFiles).toEqual([])
  })

  it('keeps each part of an import that takes many checks', async () => {
    for (let index = 0; index < ENTRIES_MAX + 3; index++) {
      site.box.write('import', `part ${index}`)
      await site.store.undoOutsideChanges(site.store.committedRoot)
    }
    expect(Object.values(site.aside).filter((each) => each !== 'dir')).toHaveLength(ENTRIES_MAX + 3)
  })

  it('stops executions if the snapshot has lost the file too', async () => {
    await site.restart()
    for (const dir of [site.box.stateDir, site.store.snapshotDir]) fs.rmSync(path.join(dir, 'a'))
    for (let tries = 0; tries < 2; tries++) expect(await site.execute()).toBe('not executed')
  })

  it.each([
    ['new times', () => fs.utimesSync(at('a'), 1, 1), false],
    ['other permissions', () => fs.chmodSync(at('a'), 0o400), false],
    ['a hard link elsewhere', () => fs.linkSync(at('a'), path.join(site.box.dir, 'backup')), true],
    [
      'the same content in a new file',
      () => {
        fs.copyFileSync(at('a'), at('a~'))
        fs.renameSync(at('a~'), at('a'))
      },
      true
    ]
  ])(
    'reports nothing for %s, and restarts the program only if it may hold an old file',
    async (_, change, restarts) => {
      change()
      expect(await site.execute()).toBe(site.store.committedRoot)
      expect(site.store.outsideChange).toBeNull()
      expect([site.store.takeReplaced(), site.store.takeReplaced()]).toEqual([restarts, false])
    }
  )

  it('restarts the program for a deleted file, and not for an added one', async () => {
    site.box.write('new', 'mine')
    await site.execute()
    expect(site.store.takeReplaced()).toBe(false)
    fs.rmSync(at('a'))
    await site.execute()
    expect(site.store.takeReplaced()).toBe(true)
  })

  it.each([false, true])('is not what a stopped execution has left (data of 0.11: %s)', async (isOld) => {
    const { tree } = site
    site.store.expectWrites()
    site.box.write('half', 'of an execution', isOld ? 0o644 : 0o444)
    site.box.write('a', 'half')
    if (isOld) fs.symlinkSync('/etc', at('invalid'))
    await nextTick()
    await site.restart(() => isOld && fs.rmSync(path.join(site.box.metaDir, 'written-until')))
    expect(site.tree).toEqual(tree)
    expect([site.store.outsideChange, site.aside]).toEqual([null, {}])
  })

  it('is looked for without opening a file, and at the entries of the last ledger only', NEEDS_LINUX, async (test) => {
    const large = makeBytes(8_000_000, 2)
    for (let ledger = 0; ledger < 6; ledger++) await site.execute()
    test.skip(site.store.watchCapacity === null, 'needs ext4, XFS or Btrfs')
    site.store.expectWrites()
    site.box.write('large', large)
    await site.store.commit((await site.store.scan()).root)
    const [opens, stats] = [vi.spyOn(fs, 'openSync'), vi.spyOn(fs, 'lstatSync')]
    await site.store.undoOutsideChanges(site.store.committedRoot)
    const inState = (calls: unknown[][]) =>
      calls.map(([file]) => String(file)).filter((file) => file.startsWith(`${at('')}/`))
    const [opened, checked] = [inState(opens.mock.calls), inState(stats.mock.calls)]
    vi.restoreAllMocks()
    expect(opened).toEqual([])
    expect(checked).toEqual([at('large')])
  })
})

it('keeps drawn changes from outside out of every result, and loses none of their files', {
  timeout: 600_000
}, async () => {
  const name = fc.constantFrom('a', 'x', 'dir/b', 'dir/y', 'many/1', 'many/2', 'deep/er/z')
  const edits = fc.array(fc.record({ name, deletes: fc.boolean() }), { maxLength: 2 })
  const pause = fc.record({ edits, restarts: fc.boolean() })
  const ledger = fc.record({ before: pause, own: edits, after: pause, isAgreed: fc.boolean() })
  type Edits = { name: string; deletes: boolean }[]
  await fc.assert(
    fc.property(fc.array(ledger, { minLength: 1, maxLength: 5 }), async (ledgers) => {
      const [site, undisturbed] = [await new Site().found(), await new Site().found()]
      const written: string[] = []
      const apply = ({ box }: Site, list: Edits, text: string) => {
        for (const { name, deletes } of list) {
          if (deletes) fs.rmSync(box.path(name), { force: true })
          else box.write(name, `${text} in ${name}`)
        }
      }
      const disturb = async ({ edits, restarts }: { edits: Edits; restarts: boolean }, text: string) => {
        const change = () => {
          apply(site, edits, text)
          written.push(...Object.values(site.tree).filter((each) => each.includes(text)))
        }
        if (restarts) await site.restart(change)
        else change()
      }
      try {
        await nextTick()
        for (const [seq, { before, own, after, isAgreed }] of ledgers.entries()) {
          await disturb(before, `before ${seq}`)
          const root = await undisturbed.execute(() => apply(undisturbed, own, `ledger ${seq}`))
          expect(await site.execute(() => apply(site, own, `ledger ${seq}`))).toBe(root)
          await disturb(after, `after ${seq}`)
          for (const { store } of [site, undisturbed]) await (isAgreed ? store.commit(root) : store.rollback())
          // A person's file that is still in place could be overwritten by the same person.
          await site.store.undoOutsideChanges(site.store.committedRoot)
          await nextTick()
        }
        expect((await hashState(site.box.stateDir)).root).toBe(undisturbed.store.committedRoot)
        expect(Object.values(site.aside)).toEqual(expect.arrayContaining(written))
        expect([undisturbed.store.outsideChange, undisturbed.aside]).toEqual([null, {}])
      } finally {
        await Promise.all([site.box.destroy(), undisturbed.box.destroy()])
      }
    }),
    { numRuns: IS_LONG ? 300 : 20 }
  )
})
