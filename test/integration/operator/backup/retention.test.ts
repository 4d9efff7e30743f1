/**
 * Which backups give way, over drawn sequences of changed histories, restores, new directories and full disks. The stores,
 * backups and restores are real. The oracle notes each backup's ledgers one by one, and reads no name.
 */
import { hash, randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { basename, join } from 'node:path'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { ledgerHashOf } from '../../../../src/base/codec/index.ts'
import type { Genesis, Ledger } from '../../../../src/base/model/index.ts'
import { measureDisk } from '../../../../src/base/system/disk-room.ts'
import { contractPaths, createContractDir, loadConfig } from '../../../../src/config/index.ts'
import { isProgramWhole } from '../../../../src/governance/deploy/store.ts'
import { backUpAndCopy, type CopySteps } from '../../../../src/operator/backup/copies.ts'
import { backUp, restoreBackup } from '../../../../src/operator/backup/index.ts'
import { findSpared } from '../../../../src/operator/backup/retention.ts'
import { backUpToRepository, type Snapshot } from '../../../../src/operator/backup/snapshots.ts'
import { encodeLinkRecord, type LedgerLink } from '../../../../src/storage/ledger/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { StateStore } from '../../../../src/storage/state/store.ts'
import { FIRST_SEED, IS_LONG } from '../../../helpers/long.ts'
import { quickDir } from '../../../helpers/quick-dir.ts'
import { Random } from '../../../sim/random.ts'
import { certify, log, makeConfig, makeLedger, SIGNERS } from '../../../unit/storage/ledger/chain.ts'

vi.setConfig({ testTimeout: 300_000 })

const KINDS = ['folder', 'rclone', 'restic'] as const
const identity = await generateIdentity()
const recipients = [await identityToRecipient(identity)]
const signers = SIGNERS.slice(0, 1)
const config = makeConfig(signers)

/** A lone validator's ledger, which costs only one signature. */
function nextOf(last: LedgerLink, timeMs?: number): Ledger {
  const ledger = makeLedger(last, timeMs === undefined ? {} : { timeMs })
  const header = { ...ledger.header, support: 1, proposals: ledger.header.proposals.slice(0, 1) }
  return { ...ledger, header, hash: ledgerHashOf(header) }
}

afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

interface Made {
  seqs: Set<number>
  history: number | 'full'
  givenUpBefore: number
  awaitedBefore: number
}

/** A node with its folder of backups, and the place to which it copies them. */
class Site {
  readonly kind: (typeof KINDS)[number]
  readonly root = fs.mkdtempSync(join(quickDir(), 'hp-retention-'))
  readonly folder = join(this.root, 'backups')
  readonly far = join(this.root, 'far')
  readonly dir = join(this.root, 'node')
  ledgers!: LedgerStore
  state!: StateStore
  history: number | 'full' = 'full'
  recipients = recipients
  /** No `history` that this directory has had and left asks for the ledgers before this one. */
  givenUpBefore = 1
  roomBytes = 2 ** 30
  /** What the folder held when the last copy began. */
  beforeCopy: string[] = []
  /** Of the last backup. */
  notes: string[] = []
  /** The destination lists these, but refuses to read them. */
  readonly cold = new Set<string>()
  readonly made = new Map<string, Made>()
  readonly #snapshots = new Map<string, Snapshot>()
  #genesis: Genesis | undefined

  constructor(kind: (typeof KINDS)[number]) {
    this.kind = kind
  }

  async create(stateBytes = 10): Promise<this> {
    for (const path of [this.folder, this.far]) fs.mkdirSync(path)
    await createContractDir(this.dir, { binary: '/bin/cat', unl: config.unl })
    fs.writeFileSync(join(this.dir, 'state/data'), randomBytes(stateBytes))
    const real = fs.statfsSync(this.root)
    const unit = measureDisk(this.root).totalBytes / real.blocks
    vi.spyOn(fs, 'statfsSync').mockImplementation((path) => {
      const spare = path === this.folder ? this.roomBytes - this.sizeOf(fs.readdirSync(path)) : 2 ** 30
      return { ...real, blocks: 2 ** 40 / unit, bavail: (2 ** 29 + spare) / unit }
    })
    await this.#open()
    onTestFinished(() => this.#close().then(() => fs.rmSync(this.root, { recursive: true })))
    return this
  }

  async #open(): Promise<void> {
    const [paths, { history }] = [contractPaths(this.dir), this]
    fs.writeFileSync(paths.config, JSON.stringify({ ...JSON.parse(fs.readFileSync(paths.config, 'utf8')), history }))
    this.state = await StateStore.open({ stateDir: paths.state, metaDir: paths.snapshot, log })
    await this.state.commit((await this.state.scan()).root)
    this.ledgers = await LedgerStore.open(paths.ledgers, { log, history })
    this.#genesis ??= {
      contractId: (await loadConfig(this.dir)).contractId,
      config,
      stateRoot: this.state.committedRoot
    }
    if (this.ledgers.getGenesis() === null) await this.ledgers.putGenesis(this.#genesis)
    await this.ledgers.older.noteSetting(history)
    await this.ledgers.pruneToHistory()
  }

  async #close(): Promise<void> {
    await Promise.all([this.state.close(), this.ledgers.close()])
  }

  get wantedFrom(): number {
    const { history, ledgers } = this
    const start = history === 'full' ? 1 : ledgers.tip().seq - history + 1
    return Math.max(this.givenUpBefore, Math.min(start, ledgers.first()))
  }

  get awaitedBefore(): number {
    return this.ledgers.older.incompleteBefore ?? 0
  }

  sizeOf = (names: string[]) => names.reduce((sum, name) => sum + fs.statSync(join(this.folder, name)).size, 0)
  /** Where the backups are kept in the end. */
  get place(): string {
    return this.kind === 'folder' ? this.folder : this.far
  }
  list = (place = this.place) => fs.readdirSync(place).sort()

  /** The ledgers are the same each time, unless `lateMs` makes them those of another chain. */
  async grow(count: number, lateMs?: number): Promise<void> {
    let last = this.ledgers.tipLink()
    const run = Array.from({ length: count }, () => {
      const ledger = nextOf(last, lateMs && last.header.timeMs + lateMs)
      last = ledger
      return { ledger, certificate: certify(ledger, signers) }
    })
    await this.ledgers.appendAll(run, { sync: false })
    await this.ledgers.pruneToHistory()
  }

  /** As when all peers have pruned the next ledgers. */
  async skip(count: number): Promise<void> {
    let last = nextOf(this.ledgers.tipLink())
    for (let done = 1; done < count; done++) last = nextOf(last)
    const start = { milestones: [], base: encodeLinkRecord(last, certify(last, signers), config.unl) }
    await (this.ledgers.tip().seq === 0 ? this.ledgers.startFrom(start) : this.ledgers.skipTo(start))
  }

  async setHistory(history: number | 'full'): Promise<void> {
    await this.#close()
    this.history = history
    await this.#open()
  }

  async restore(name: string, quick = false): Promise<void> {
    await this.#close()
    fs.rmSync(this.dir, { recursive: true })
    await restoreBackup(join(this.place, name), this.dir, { quick, identities: [identity] })
    const { history, givenUpBefore } = this.made.get(name) ?? this
    Object.assign(this, { history, givenUpBefore })
    await this.#open()
  }

  async beginAnew(): Promise<void> {
    await this.#close()
    fs.rmSync(contractPaths(this.dir).ledgers, { recursive: true })
    this.givenUpBefore = 1
    await this.#open()
  }

  listLedgers(): Set<number> {
    const ranges = [...this.ledgers.earlier(), { first: this.ledgers.first(), last: this.ledgers.tip().seq }]
    return new Set(ranges.flatMap(({ first, last }) => Array.from({ length: last - first + 1 }, (_, at) => first + at)))
  }

  async night(keep: number): Promise<string> {
    vi.setSystemTime(Date.now() + 86_400_000)
    const { path, notes } = await this.#backUp(keep)
    const name = basename(path)
    this.notes = notes
    // Operators' scripts and release 0.10 match these names.
    expect(name).toMatch(/^\d{8}T\d{6}Z-[0-9a-f]{8}(-from-\d+)?(\.hpb|\.[0-9a-f]{16}\.hpb\.age)$/)
    const { history, givenUpBefore, awaitedBefore } = this
    this.made.set(name, { seqs: this.listLedgers(), history, givenUpBefore, awaitedBefore })
    return name
  }

  #backUp(keep: number) {
    const { kind, folder, dir, far, recipients } = this
    const order = { keep, prune: kind === 'folder', isProgramWhole, ...(kind === 'rclone' && { recipients }) }
    const write = () => backUp(this, folder, order)
    if (kind === 'folder') return write()
    const steps: CopySteps = {
      write,
      findLedger: async (seq) => (await this.ledgers.rangeOf(seq)).link(seq),
      untilSignal: (work) => {
        this.beforeCopy = this.list(folder)
        return work(new AbortController().signal)
      }
    }
    const destination = {
      name: 'far:',
      list: async () => this.list().map((name) => ({ name, bytes: fs.statSync(join(far, name)).size })),
      put: async (path: string, name: string) => fs.copyFileSync(path, join(far, name)),
      read: (name: string, bytes = Infinity) =>
        fs.createReadStream(join(far, this.cold.has(name) ? 'none' : name), { end: bytes - 1 }),
      remove: async (name: string) => fs.rmSync(join(far, name))
    }
    if (kind === 'rclone') return backUpAndCopy(dir, { folder, keep, open: () => destination }, steps)
    const repository = {
      name: 'restic:far',
      list: async () => this.list().map((id) => this.#snapshots.get(id) as Snapshot),
      put: async (path: string, facts: Omit<Snapshot, 'id'>) => {
        this.#snapshots.set(facts.name, { ...facts, id: facts.name })
        await destination.put(path, facts.name)
        return facts.name
      },
      hash: async (id: string) => hash('sha256', fs.readFileSync(join(far, id))),
      remove: async (ids: string[]) => void (await Promise.all(ids.map(destination.remove)))
    }
    return backUpToRepository(dir, { folder, keep, open: async () => repository }, steps)
  }
}

/** Returns the outcomes that the rule allows, if the node's next backup and the last `count` of `before` are the newest. */
function predict(site: Site, before: string[], count: number): string[][] {
  const isAhead = (name: string) => [...(site.made.get(name)?.seqs ?? [])].some((seq) => seq > site.ledgers.tip().seq)
  const newest = before.filter((name, at) => at >= before.length - count || isAhead(name))
  const seqsOf = (name: string) => (isAhead(name) ? [] : [...(site.made.get(name)?.seqs ?? [])])
  const { wantedFrom, awaitedBefore } = site
  const spareMore = (kept: string[]): string[][] => {
    const held = new Set([...site.listLedgers(), ...kept.flatMap(seqsOf)])
    const worths = before.map((name) => {
      const extra = seqsOf(name).filter((seq) => seq >= wantedFrom && !held.has(seq))
      const isFuller = (site.made.get(name)?.awaitedBefore ?? 0) < awaitedBefore
      return kept === newest || (isFuller && extra.some((seq) => seq < awaitedBefore)) ? extra.length : 0
    })
    const best = before.filter((_, at) => worths[at] === Math.max(1, ...worths))
    return best.length === 0 ? [kept] : best.flatMap((name) => spareMore([name, ...kept].sort()))
  }
  return spareMore(newest)
}

const SEEDS = Array.from({ length: IS_LONG ? 12 : 1 }, (_, at) => FIRST_SEED + at)

it.for(SEEDS.flatMap((seed) => KINDS.map((kind) => [kind, seed] as const)))(
  'keeps the newest backups, and the one that best holds what they lack: %s, seed %i',
  async ([kind, seed]) => {
    const [site, random] = [await new Site(kind).create(), new Random(3 * seed + KINDS.indexOf(kind))]
    const changes = {
      none: async () => {},
      history: () => {
        site.givenUpBefore = site.wantedFrom
        return site.setHistory(random.pick([200, 280, 'full', 'full'] as const))
      },
      restore: () => site.restore(site.list()[0] as string),
      'quick restore': () => site.restore(random.pick(site.list()), true),
      'new directory': () => site.beginAnew(),
      gap: () => site.skip(random.between(20, 200))
    }
    const steps = [3, 2, 2, 1].flatMap((keep) =>
      random.shuffle(Object.entries(changes)).map((each) => [keep, ...each] as const)
    )
    const story: string[] = []
    await site.grow(300)
    await site.night(1)
    for (const [keep, what, change] of steps) {
      await change()
      await site.grow(random.between(1, 60))
      const [here, there, isFull] = [site.list(site.folder), site.list(site.far), random.chance(0.3)]
      site.roomBytes = isFull ? site.sizeOf(here) * (0.8 + random.fraction()) : 2 ** 30
      const made = await site.night(keep).catch((error: Error & { neededBytes: number }) => error)
      story.push(`${what}, keep ${keep}, history ${site.history}${isFull ? ', full disk' : ''}: ${made}`)
      const why = story.join('\n')
      const older = (place: string) => site.list(place).filter((name) => name !== made)
      if (made instanceof Error) {
        const needed = here.filter((name) => made.message.includes(name) || name === here.at(-1))
        expect(predict(site, here, 1), why).toContainEqual(needed)
        expect(site.sizeOf(needed) + made.neededBytes, why).toBeGreaterThan(site.roomBytes)
        expect([older(site.folder), older(site.far)], why).toEqual([here, there])
        continue
      }
      expect(site.list(), why).toContain(made)
      // The folder may have spared a backup that the other place needs only now.
      const reachable = [...new Set([...there, ...site.beforeCopy])].filter((name) => name !== made).sort()
      if (kind !== 'folder') expect(predict(site, reachable, keep - 1), why).toContainEqual(older(site.far))
      // On a full disk, fewer backups count as the newest, both before the new one is written and afterwards.
      const thin = (names: string[], counts: number[]) => counts.flatMap((count) => predict(site, names, count))
      const allowed = isFull
        ? thin(here, [1, 2, 3, 4]).flatMap((left) => thin(left, [0, 1, 2].slice(0, keep)))
        : predict(site, here, keep - 1)
      expect(kind === 'restic' ? [[]] : allowed, why).toContainEqual(older(site.folder))
    }
  }
)

it('goes on with room for two backups after a raise of the history, also once restored', async () => {
  const site = await new Site('folder').create(500_000)
  await site.setHistory(200)
  await site.grow(230)
  site.roomBytes = 2.5 * site.sizeOf([await site.night(14)])
  await site.grow(20)
  await site.setHistory('full')
  for (let count = 0; count < 3; count++) expect([await site.night(14)]).toEqual(site.list())
  await site.restore(site.list()[0] as string)
  expect([site.ledgers.older.wanted?.last, await site.ledgers.older.findPrunedBefore()]).toEqual([50, 51])
})

it('names a spared backup that leaves no room, and lets it go once the node has its ledgers', async () => {
  const site = await new Site('folder').create(500_000)
  await site.grow(20)
  const full = await site.night(14)
  site.roomBytes = 2.5 * site.sizeOf([full])
  await site.beginAnew()
  await site.night(14)
  await site.grow(5)
  await expect(site.night(14)).rejects.toThrow(`${full} is kept, because this node lacks its last ledger`)
  await site.grow(15)
  expect([await site.night(14)]).toEqual(site.list())
})

it.for(KINDS)('keeps the backups of the chains that restores have abandoned: %s', async (kind) => {
  const site = await new Site(kind).create()
  await site.grow(10)
  const base = await site.night(3)
  const abandoned: string[] = []
  for (const count of [30, 20]) {
    await site.grow(count, count)
    abandoned.push(await site.night(3))
    await site.restore(base)
  }
  // The new chain ends before both, between them, and after both.
  for (const count of [5, 20, 20, 20]) {
    await site.grow(count, 1)
    expect([...abandoned, await site.night(1)]).toEqual(site.list())
  }
  expect(site.notes.join()).toMatch(new RegExp(`${abandoned[0]}.* is kept, because .* abandoned chain`))
})

it.for(KINDS)('does not rely on a damaged backup for the lacking ledgers: %s', async (kind) => {
  const site = await new Site(kind).create()
  await site.grow(20)
  const [, good, ...damaged] = [await site.night(4), await site.night(4), await site.night(4), await site.night(4)]
  for (const name of damaged) fs.truncateSync(join(site.place, name), 999)
  if (kind !== 'folder')
    for (const lost of [site.folder, contractPaths(site.dir).lastCopy]) fs.rmSync(lost, { recursive: true })
  await site.beginAnew()
  await site.skip(30)
  await site.grow(1)
  await site.night(2)
  expect(site.list()[0]).toBe(good)
})

it.for(['folder', 'restic'] as const)('never deletes a backup without a label, and names it: %s', async (kind) => {
  const site = await new Site(kind).create()
  await site.grow(10)
  const old = [await nightOf0_10(site, 2), await nightOf0_10(site, 2)]
  for (let count = 0; count < 2; count++) expect([...old, await site.night(1)]).toEqual(site.list())
  for (const name of old)
    expect(site.notes).toContainEqual(expect.stringContaining(`${name} is kept, because it has no label`))
})

it.for(KINDS)('spares both backups after two quick restores: %s', async (kind) => {
  const site = await new Site(kind).create()
  const parts: string[] = []
  while (parts.length < 2) {
    await site.grow(400)
    parts.push(await site.night(3))
    await site.restore(parts.at(-1) as string, true)
  }
  for (let count = 0; count < 2; count++) expect([...parts, await site.night(1)]).toEqual(site.list())
})

it('spares both backups while their ledgers are back, but not their answers', async () => {
  const labels: Record<string, string> = { 'b-from-400': '400to800', a: '1to400' }
  const ledgers = { ranges: [{ first: 1, last: 900 }], prunedBefore: 1, lacksOutputs: true }
  const place = {
    findLedger: async () => null,
    holdsKey: () => true,
    readLabel: async (name: string) => labels[name] ?? '',
    isGood: async () => true
  }
  const spared = await findSpared({ name: 'c-from-800', holdsKeys: true, ledgers }, [], Object.keys(labels), place)
  expect([...spared.keys()].sort()).toEqual(['a', 'b-from-400'])
})

/** Release 0.10 wrote no label into the manifest, so it is dropped on its way there. */
async function nightOf0_10(site: Site, keep: number): Promise<string> {
  const { stringify } = JSON
  const spy = vi
    .spyOn(JSON, 'stringify')
    .mockImplementation((value, ...rest) =>
      stringify(typeof value?.ledgers === 'string' ? { ...value, ledgers: undefined } : value, ...rest)
    )
  return await site.night(keep).finally(() => spy.mockRestore())
}

it.for(KINDS)('spares the latest ledgers after the loss of the machine: %s', async (kind) => {
  const site = await new Site(kind).create()
  const old: string[] = []
  while (old.length < 3) old.push(await site.grow(10).then(() => site.night(3)))
  await site.restore(old[0] as string)
  if (kind !== 'folder') fs.rmSync(site.folder, { recursive: true })
  for (let count = 0; count < 2; count++) expect([old[1], old[2], await site.night(1)]).toEqual(site.list())
})

it('deletes a backup in cold storage only if its label is on record', async () => {
  const site = await new Site('rclone').create()
  const freeze = (name: string) => {
    site.cold.add(name)
    fs.rmSync(join(site.folder, name))
    return name
  }
  await site.grow(10)
  freeze(await site.night(1))
  const second = freeze(await site.night(1))
  expect(site.list()).toEqual([second])
  fs.rmSync(contractPaths(site.dir).lastCopy)
  expect([second, await site.night(1)]).toEqual(site.list())
  site.cold.clear()
  expect([await site.night(1)]).toEqual(site.list())
})

it.for([false, true])(
  'reads the labels again that 0.10 has dropped from the record; a read fails: %s',
  async (fails) => {
    const site = await new Site('rclone').create()
    await site.grow(10)
    const full = await site.night(2)
    fs.rmSync(site.folder, { recursive: true })
    await site.beginAnew()
    const { lastCopy } = contractPaths(site.dir)
    fs.writeFileSync(lastCopy, JSON.stringify({ ...JSON.parse(fs.readFileSync(lastCopy, 'utf8')), labels: undefined }))
    if (fails) site.cold.add(full)
    await site.night(2)
    site.cold.clear()
    expect([full, await site.night(1)]).toEqual(site.list())
  }
)

it('goes on sparing a remote backup whose label 0.10 has dropped from the record', async () => {
  const site = await new Site('rclone').create()
  await site.grow(10)
  const full = await site.night(1)
  fs.rmSync(site.folder, { recursive: true })
  await site.beginAnew()
  await site.night(1)
  const { lastCopy } = contractPaths(site.dir)
  fs.writeFileSync(lastCopy, JSON.stringify({ ...JSON.parse(fs.readFileSync(lastCopy, 'utf8')), labels: undefined }))
  expect([full, await site.night(1)]).toEqual(site.list())
})

it('does not take ledgers for pruned because a quickly restored backup lacked them too', async () => {
  const site = await new Site('folder').create()
  await site.setHistory('30d' as 'full')
  await site.grow(100)
  const full = await site.night(1)
  await site.beginAnew()
  await site.skip(100)
  await site.ledgers.older.expect(site.history)
  await site.grow(270)
  await site.restore(await site.night(1), true)
  await site.night(1)
  expect(site.list()).toContain(full)
})

it.for(KINDS)('keeps the backup with all files of the original program: %s', async (kind) => {
  const site = await new Site(kind).create()
  const files = ['a.js', 'b.js', 'c.js'].map((name) => join(site.dir, 'bin/lib', name))
  fs.mkdirSync(join(site.dir, 'bin/lib'))
  for (const path of files) fs.writeFileSync(path, 'code')
  const names = [await site.night(1)]
  for (const path of files) {
    fs.rmSync(path)
    names.push(await site.night(1))
  }
  const newest = await site.night(1)
  expect(site.list()).toEqual([names[0], names[2], newest])
  expect(site.notes.join()).toContain(`${names[0]} is kept, because files of the original program have changed`)
})

it.for(KINDS)('deletes no backup for one that lacks the program: %s', async (kind) => {
  const site = await new Site(kind).create()
  const [{ config }, program] = [contractPaths(site.dir), join(site.dir, 'bin/app')]
  fs.writeFileSync(config, JSON.stringify({ ...JSON.parse(fs.readFileSync(config, 'utf8')), binary: 'bin/app' }))
  fs.writeFileSync(program, '')
  const names = [await site.night(1)]
  fs.rmSync(program)
  names.push(await site.night(1), await site.night(1))
  expect(site.list()).toEqual(names)
  fs.writeFileSync(program, '')
  expect([names[2], await site.night(1)]).toEqual(site.list())
})

const integrationsOf = (...keys: string[]) =>
  JSON.stringify({ integrations: keys.map((key) => ({ publicKey: key.repeat(64) })) }, null, 2)

it.for(KINDS)("keeps the last backup with a private file, or with an integration's key: %s", async (kind) => {
  const site = await new Site(kind).create()
  const write = (path: string, text: string) => fs.writeFileSync(join(site.dir, path), text)
  write('signing.key', 'secret')
  write('cfg/integrations.json', integrationsOf('a', 'b', 'c'))
  await site.night(1)
  const withFile = await site.night(1)
  write('signing.key', '')
  const withKey = await site.night(1)
  write('cfg/integrations.json', integrationsOf('a', 'd'))
  // `integration remove` loses no key.
  write('cfg/removed-integration-cc.json', integrationsOf('c'))
  await site.night(1)
  const newest = await site.night(1)
  expect(site.list()).toEqual([withFile, withKey, newest])
  expect(site.notes.join()).toMatch(new RegExp(`${withFile}.* is kept, because it has a private file`))
  write('signing.key', 'secret')
  write('cfg/integrations.json', integrationsOf('a', 'b', 'd'))
  expect([await site.night(1)]).toEqual(site.list())
})

it.for(KINDS)('keeps the last backup with the former content of a private file or the program: %s', async (kind) => {
  const site = await new Site(kind).create()
  const write = (path: string, text: string, ageMs = 0) => {
    fs.writeFileSync(join(site.dir, path), text)
    // The next night is a day from now.
    const time = new Date(Date.now() + 86_400_000 - ageMs)
    fs.utimesSync(join(site.dir, path), time, time)
  }
  write('bin/app', 'code')
  write('signer.pem', 'first', 2 * 86_400_000)
  const withFirst = await site.night(1)
  write('signer.pem', 'second')
  const withSecond = await site.night(1)
  write('signer.pem', 'third')
  await site.night(1)
  const withProgram = await site.night(1)
  write('bin/app', '\0\0\0\0')
  await site.night(1)
  const newest = await site.night(1)
  expect(site.list()).toEqual([withFirst, withSecond, withProgram, newest])
  for (const count of [1, 2, 3, 4]) {
    write('counter', String(count))
    await site.night(1)
  }
  expect(site.list()).toHaveLength(5)
})

it('keeps the last backup that a former recipient can open', async () => {
  const site = await new Site('rclone').create()
  const last = await site.night(1)
  site.recipients = [await identityToRecipient(await generateIdentity())]
  await site.night(1)
  expect([last, await site.night(1)]).toEqual(site.list())
})

it('keeps few backups for private files that come and go, and the one with a lost key among them', async () => {
  const site = await new Site('folder').create()
  const nightWith = async (path: string) => {
    fs.writeFileSync(join(site.dir, path), 'data')
    const name = await site.night(1)
    fs.rmSync(join(site.dir, path))
    return name
  }
  for (const day of [1, 2, 3]) await nightWith(`app-2027-01-0${day}.log`)
  expect(site.list()).toHaveLength(1)
  fs.writeFileSync(join(site.dir, 'cfg/tls.key'), 'secret')
  let withKey = ''
  for (const name of 'abcdef') withKey = await nightWith(name)
  fs.rmSync(join(site.dir, 'cfg/tls.key'))
  for (const name of 'ghijkl') await nightWith(name)
  expect(site.list()).toHaveLength(5)
  expect(site.list()).toContain(withKey)
})

it('has room for the longest label in the head of an encrypted backup, and of a plain one', async () => {
  for (const kind of ['folder', 'rclone'] as const) {
    const site = await new Site(kind).create()
    site.recipients = await Promise.all([...'012345678'].map(async () => identityToRecipient(await generateIdentity())))
    for (let index = 0; index < 100; index++) fs.writeFileSync(join(site.dir, `cfg/${index}`), 'secret')
    await site.night(1)
    expect([await site.night(1)]).toEqual(site.list())
  }
})
