/** The retention of `backup --restic` under drawn failures. test/long/operator/restic.test.ts has the real restic. */
import { hash } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { contractPaths } from '../../../../src/config/index.ts'
import type { BackupOrder } from '../../../../src/operator/backup/back-up.ts'
import { backUp, readBackupStatus } from '../../../../src/operator/backup/index.ts'
import { backUpToRepository, type Repository, type Snapshot } from '../../../../src/operator/backup/snapshots.ts'
import { Random } from '../../../sim/random.ts'
import { type OpenNode, openNewNode } from './stopped-node.ts'

const KEEP = 3
const FAULTS = ['down', 'truncates', 'truncates and dies', 'unreadable', 'file truncated'] as const

class FakeRepository implements Repository {
  readonly name = 'restic:fake'
  stored: (Snapshot & { content: Buffer })[] = []
  fault: (typeof FAULTS)[number] | null = null
  #count = 0

  async list() {
    if (this.fault === 'down') throw new Error('no route')
    return [...this.stored]
  }

  async put(path: string, facts: Omit<Snapshot, 'id'>) {
    const content = fs.readFileSync(path).subarray(0, this.fault?.startsWith('truncates') ? 99 : undefined)
    this.stored.push({ ...facts, id: `${++this.#count}`, content })
    if (this.fault === 'truncates and dies') throw new Error('killed')
    return `${this.#count}`
  }

  async hash(id: string) {
    if (this.fault === 'unreadable') throw new Error('timeout')
    return hash('sha256', this.stored.find((each) => each.id === id)?.content ?? '')
  }

  async remove(ids: string[]) {
    this.stored = this.stored.filter(({ id }) => !ids.includes(id))
  }

  listGood(): string[] {
    return this.stored.flatMap(({ name, content }) => (content.length > 99 ? name : [])).sort()
  }
}

let root: string
let folder: string
let node: OpenNode
let repository: FakeRepository
/** The names of all backups that were written whole. */
let written: string[]

beforeEach(async () => {
  root = fs.mkdtempSync(join(tmpdir(), 'hp-snapshots-'))
  node = await openNewNode(join(root, 'node'), 100)
  ;[folder, repository, written] = [join(root, 'backups'), new FakeRepository(), []]
  vi.useFakeTimers({ toFake: ['Date'] })
})

afterEach(async () => {
  vi.useRealTimers()
  await Promise.all([node.state.close(), node.ledgers.close()])
  fs.rmSync(root, { recursive: true })
})

async function write(order: BackupOrder = {}) {
  vi.setSystemTime(Date.now() + 86_400_000)
  const made = await backUp(node, folder, { keep: KEEP, prune: false, ...order })
  if (repository.fault === 'file truncated') fs.truncateSync(made.path, 99)
  else written.push(basename(made.path))
  return made
}

const night = (order?: BackupOrder) =>
  backUpToRepository(
    node.dir,
    { folder, keep: KEEP, open: async () => repository },
    {
      write: () => write(order),
      findLedger: (seq) => node.ledgers.link(seq),
      untilSignal: (work) => work(new AbortController().signal)
    }
  )

it('loses no good snapshot to a bad night, makes up for that night, and reports both', async () => {
  const [random, seen] = [new Random(1), new Set()]
  for (let count = 0; count < 30 || seen.size <= FAULTS.length; count++) {
    repository.fault = random.pick([null, random.pick([...FAULTS])])
    seen.add(repository.fault)
    const before = repository.listGood()
    if (repository.fault === null) {
      const { copy } = await night()
      expect(repository.listGood()).toEqual(written.slice(-KEEP))
      expect(repository.stored).toHaveLength(repository.listGood().length)
      expect(fs.readdirSync(folder).filter((name) => written.includes(name))).toEqual(written.slice(-1))
      expect(readBackupStatus(node.dir).last?.diskRatio).toBeGreaterThan(0)
      expect(readBackupStatus(node.dir).copy).toMatchObject({ last: { path: copy }, failure: null })
    } else {
      await expect(night()).rejects.toMatchObject({ code: 'not-copied' })
      expect(repository.listGood()).toEqual(before)
      expect(readBackupStatus(node.dir).copy?.failure?.atMs).toBe(Date.now())
    }
  }
})

it('does not count a truncated snapshot that a lost machine has left', async () => {
  await night()
  await night()
  repository.fault = 'truncates and dies'
  await expect(night()).rejects.toThrow('killed')
  repository.fault = null
  for (const lost of [folder, contractPaths(node.dir).lastCopy]) fs.rmSync(lost, { recursive: true })
  expect((await night()).notes).toContainEqual(expect.stringContaining('snapshot 3 does not count'))
  expect(repository.listGood()).toEqual(written.toSpliced(2, 1))
})

it("takes over the folder's backups, and keeps an encrypted one until enough newer ones have arrived", async () => {
  await write({ recipients: [await identityToRecipient(await generateIdentity())] })
  await write()
  await night()
  expect([fs.readdirSync(folder), repository.listGood()]).toEqual([[written[0], written[2]], written.slice(1)])
  await night()
  expect(fs.readdirSync(folder)).toEqual([written[3]])
})

it('deletes no snapshot with the key for one without, and does not record that', async () => {
  for (const keys of [true, true, false, false, false, false]) await night({ keys })
  expect(repository.listGood()).toEqual([written[0], written[1], ...written.slice(-KEEP)])
  expect(readBackupStatus(node.dir).copy?.last?.atMs).toBeLessThan(Date.now())
})

it('writes backups while a copy hangs, and that copy leaves them to the next run', async () => {
  const list = repository.list.bind(repository)
  vi.spyOn(repository, 'list').mockImplementationOnce(async () => {
    for (let count = 0; count < KEEP; count++) await expect(night()).rejects.toThrow('is written, but another backup')
    return await list()
  })
  await night()
  expect(written).toHaveLength(1 + KEEP)
  expect([fs.readdirSync(folder), repository.listGood()]).toEqual([written, written.slice(0, 1)])
  await night()
  expect(repository.listGood()).toEqual(written.slice(-KEEP))
})

it('writes the next backup itself if a copy takes over a day', async () => {
  vi.useRealTimers()
  vi.useFakeTimers({ toFake: ['Date', 'setInterval', 'clearInterval'] })
  vi.spyOn(repository, 'list').mockImplementationOnce(async () => {
    vi.advanceTimersByTime(30 * 3_600_000)
    return []
  })
  await night()
  expect([written.length, fs.readdirSync(folder)]).toEqual([2, written])
})
