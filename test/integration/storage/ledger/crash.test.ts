import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readdir, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { configHashOf } from '../../../../src/base/codec/index.ts'
import { genesisFileOf } from '../../../../src/storage/ledger/genesis-file.ts'
import { LedgerStoreError, verifyChain } from '../../../../src/storage/ledger/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { useBundledScript } from '../../../helpers/bundled-script.ts'
import { useCachedVerification } from '../../../helpers/cached-verification.ts'
import { useInlineReads } from '../../../helpers/inline-reads.ts'
import { IS_LONG } from '../../../helpers/long.ts'
import { GENESIS, log, makeDir } from '../../../unit/storage/ledger/chain.ts'
import {
  appendAll,
  fillStore,
  makeChangingChain,
  milestonesOf,
  type Step
} from '../../../unit/storage/ledger/changing-chain.ts'

useCachedVerification()

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })
useInlineReads()

const script = useBundledScript(new URL('../../../unit/storage/ledger/append-forever.ts', import.meta.url))
let dir: Awaited<ReturnType<typeof makeDir>>

beforeEach(async () => {
  dir = await makeDir()
})

afterEach(() => dir.remove())

/** Starts the appending child, kills it with -9 after `count` appends, and gives the last seq that it reported. */
async function appendAndKill(count: number): Promise<number> {
  const child = spawn(process.execPath, [script(), dir.path], { stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  let errors = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors += text
  })
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
    if (output.split('\n').length > count) child.kill('SIGKILL')
  })
  const [, signal] = await once(child, 'close')
  expect({ signal, errors }).toEqual({ signal: 'SIGKILL', errors: '' })
  return Number(output.trimEnd().split('\n').at(-1))
}

describe('a store killed with -9 while it appends', () => {
  it('has every ledger that was reported and a whole chain, again and again', { timeout: 180_000 }, async () => {
    for (let run = 0; run < (IS_LONG ? 10 : 3); run++) {
      const reported = await appendAndKill(5 + run * 11)
      const store = await LedgerStore.open(dir.path, { log })
      try {
        expect(store.repaired()).toBe(null)
        expect(store.tip().seq).toBeGreaterThanOrEqual(reported)
        const report = await verifyChain(store)
        expect(report).toMatchObject({ ok: true, problem: null, checked: store.tip().seq - store.first() + 1 })
      } finally {
        await store.close()
      }
    }
  })
})

const CHANGES = [5, 12, 13, 90]
const LENGTH = 130
const steps = makeChangingChain(LENGTH, CHANGES)

/** The kinds of store that there are: whole, pruned, begun without history. */
const KINDS = ['whole', 'pruned', 'without history'] as const

async function fill(kind: (typeof KINDS)[number]): Promise<void> {
  let store: LedgerStore
  if (kind === 'without history') {
    store = await LedgerStore.open(dir.path, { log })
    await store.putGenesis(GENESIS)
    await store.startFrom({ milestones: milestonesOf(steps, 20), base: (steps[19] as Step).linkRecord })
    await appendAll(store, steps.slice(20))
  } else {
    store = await fillStore(dir.path, steps)
    if (kind === 'pruned') await store.prune(60)
  }
  await store.close()
}

type Answer = 'refused' | 'empty' | 'shorter' | 'damaged' | 'whole'

/**
 * What a damaged store may do: refuse to open in words, or open with a chain up to its tip to which ledgers can be
 * appended. Whatever it answers is right or says that it is damaged: never another ledger.
 */
async function expectClearAnswer(): Promise<Answer> {
  let store: LedgerStore
  try {
    store = await LedgerStore.open(dir.path, { log })
  } catch (error) {
    expect(error).toBeInstanceOf(LedgerStoreError)
    expect(error).toMatchObject({ code: 'damaged', message: expect.stringContaining('A damaged ledger store') })
    return 'refused'
  }
  try {
    // The genesis lies beside the database: the network is never forgotten.
    expect(store.getGenesis()).toEqual(GENESIS)
    await expectRightOrDamaged(store)
    const report = await verifyChain(store)
    if (!report.ok) return 'damaged'
    const { seq } = store.tip()
    expect(report.checked).toBe(seq - store.first() + 1)
    if (seq === LENGTH) return 'whole'
    // What was lost is fetched again.
    await appendAll(store, steps.slice(seq))
    expect(await verifyChain(store)).toMatchObject({ ok: true, lastSeq: LENGTH, milestones: CHANGES.length })
    return seq === 0 ? 'empty' : 'shorter'
  } finally {
    await store.close()
  }
}

async function expectRightOrDamaged(store: LedgerStore): Promise<void> {
  const orDamaged = async <T>(read: Promise<T>, right: T): Promise<void> => {
    try {
      const found = await read
      // The matcher costs more than the read, so it is asked only about values that may differ.
      if (found !== null && !isDeepStrictEqual(found, right)) expect(found).toEqual(right)
    } catch (error) {
      expect(error).toMatchObject({ name: 'LedgerStoreError', code: 'damaged' })
    }
  }
  const check = async ({ ledger, config }: Step): Promise<void> => {
    const { seq } = ledger.header
    await orDamaged(
      store.get(seq).then((stored) => stored && [stored.ledger.hash, stored.ledger.users]),
      [ledger.hash, ledger.users]
    )
    await orDamaged(store.header(seq), ledger.header)
    await orDamaged(
      store.getConfig(ledger.header.result.configHash).then((found) => found && configHashOf(found)),
      ledger.header.result.configHash
    )
    if (seq <= store.tip().seq + 1 && seq >= store.first()) await orDamaged(store.configAt(seq), config)
  }
  // A few ledgers at a time stay within the store's cache of decoded entries.
  for (let at = 0; at < steps.length; at += 6) await Promise.all(steps.slice(at, at + 6).map(check))
}

const isDataFile = (name: string) => /\.(log|ldb)$/.test(name)

/** Damages each file of the closed store in turn, with what `alter` makes of it, and gives all answers. */
async function damageEach(alter: (bytes: Buffer, name: string) => Iterable<Buffer>): Promise<Set<Answer>> {
  const saved = new Map<string, Buffer>()
  for (const name of await readdir(dir.path)) saved.set(name, await readFile(join(dir.path, name)))
  const restore = async () => {
    for (const name of await readdir(dir.path))
      if (!saved.has(name)) await rm(join(dir.path, name), { recursive: true })
    for (const [name, bytes] of saved) await writeFile(join(dir.path, name), bytes)
  }
  const answers = new Set<Answer>()
  for (const [name, bytes] of saved) {
    if (!isDataFile(name) && !/^(MANIFEST|CURRENT)/.test(name)) continue
    // It makes no difference where the others are damaged: LevelDB makes them anew.
    const all = [...alter(bytes, name)]
    for (const altered of isDataFile(name) ? all : all.slice(1, 3)) {
      await writeFile(join(dir.path, name), altered)
      answers.add(await expectClearAnswer())
      await restore()
    }
  }
  expect(await expectClearAnswer()).toBe('whole')
  return answers
}

function* flips(bytes: Buffer): Generator<Buffer> {
  for (let at = 3; at < bytes.length; at += Math.max(1, Math.floor(bytes.length / 8))) {
    const flipped = Buffer.from(bytes)
    for (let index = at; index < Math.min(at + 8, bytes.length); index++) flipped[index] = ~(flipped[index] as number)
    yield flipped
  }
}

function* cuts(bytes: Buffer): Generator<Buffer> {
  for (const part of [0, 0.1, 0.4, 0.7, 0.95]) yield bytes.subarray(0, Math.floor(bytes.length * part))
}

describe.each(KINDS.filter((kind) => IS_LONG || kind === 'pruned'))(
  'a store that is %s, with damaged files,',
  (kind) => {
    beforeEach(() => fill(kind))

    it('answers clearly wherever its log is damaged', { timeout: 180_000 }, async () => {
      const answers = new Set([...(await damageEach(flips)), ...(await damageEach(cuts))])
      // Damage was noticed, not read over.
      expect([...answers].filter((answer) => answer !== 'whole').length).toBeGreaterThan(0)
    })

    it('answers clearly wherever its tables are damaged', { timeout: 180_000 }, async () => {
      // The second opening moves the log into a table.
      await (await LedgerStore.open(dir.path, { log })).close()
      const answers = new Set([...(await damageEach(flips)), ...(await damageEach(cuts))])
      expect([...answers].filter((answer) => answer !== 'whole').length).toBeGreaterThan(0)
    })
  }
)

describe('a store with damaged files', () => {
  it('opens up to where the log is cut, and goes on from there', async () => {
    await fill('whole')
    const [name] = (await readdir(dir.path)).filter(isDataFile)
    const file = join(dir.path, name as string)
    const { length } = await readFile(file)
    await truncate(file, Math.floor(length / 2))
    expect(await expectClearAnswer()).toBe('shorter')
  })

  it('does not take a directory without CURRENT for a new one', async () => {
    await fill('whole')
    await rm(join(dir.path, 'CURRENT'))
    expect(await expectClearAnswer()).toBe('whole')
  })

  it('whose making was cut off before LevelDB had named its first manifest is made again', async () => {
    await mkdir(dir.path, { recursive: true })
    for (const name of ['LOCK', 'LOG', 'MANIFEST-000001', '000001.dbtmp']) await writeFile(join(dir.path, name), '')
    const store = await LedgerStore.open(dir.path, { log })
    await store.putGenesis(GENESIS)
    await store.close()
    expect(await expectClearAnswer()).toBe('empty')
  })

  it('moved away, as it is told to do, leaves what is needed to fetch all ledgers again', async () => {
    await fill('whole')
    await rename(dir.path, `${dir.path}.damaged`)
    expect(await expectClearAnswer()).toBe('empty')
    expect(await expectClearAnswer()).toBe('whole')
  })

  it('whose genesis beside it is damaged opens all the same, and alone is refused', async () => {
    await fill('whole')
    await writeFile(genesisFileOf(dir.path), 'garbage')
    expect(await expectClearAnswer()).toBe('whole')
    await rename(dir.path, `${dir.path}.damaged`)
    await writeFile(genesisFileOf(dir.path), Buffer.alloc(100_000))
    await expect(LedgerStore.open(dir.path, { log })).rejects.toMatchObject({
      code: 'damaged',
      message: expect.stringContaining('hist/ledgers.genesis')
    })
  })
})
