import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { blake3Hex } from '../../src/base/crypto/index.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver, installLibrarySuite, LIBRARIES } from '../helpers/library-suite.ts'
import { MISSING_LANGUAGES } from '../helpers/projects.ts'
import { Random } from '../sim/random.ts'

const programs = await installLibrarySuite()
const commands = LIBRARIES.filter(({ language }) => !MISSING_LANGUAGES.has(language)).map(
  ({ interpreter, program }) => [...interpreter, join(programs, program)]
)

async function makeState(): Promise<string> {
  const dir = await makeTempDir()
  mkdirSync(join(dir, 'state'))
  return dir
}

function hashesOf(dir: string): Record<string, string> {
  const tree = join(dir, 'state/kv.tree')
  const names = [...readdirSync(tree), ...(existsSync(`${tree}.purge`) ? ['../kv.tree.purge'] : [])]
  return Object.fromEntries(names.map((name) => [name, blake3Hex(readFileSync(join(tree, name)))]))
}

const byBytes = ([a]: [string, unknown], [b]: [string, unknown]) => Buffer.compare(Buffer.from(a), Buffer.from(b))
const STEMS = ['', 'a', 'a\t', 'a\n', 'a\0', 'a\x1f', 'a ', 'a~', 'é', 'ｚ', '😀']

it.each(Array.from({ length: Number(process.env.HP_KV_SEEDS ?? 1) }, (_, seed) => seed + 1))(
  'all libraries, warm and cold, write the same files and agree with a map (seed %i)',
  { timeout: 600_000 },
  async (seed) => {
    const random = new Random(seed)
    const stores = []
    for (const [index, argv] of [commands[0] as string[], ...commands].entries()) {
      const dir = await makeState()
      stores.push({
        dir,
        writer: new ContractDriver(dir, argv, index > 0),
        reader: new ContractDriver(dir, argv, true)
      })
    }
    const model = new Map<string, string>()
    const anyKey = () => `${random.pick(STEMS)}${random.chance(0.01) ? '' : random.between(0, 999)}`
    const anyValue = () =>
      'ü\n'.padEnd(random.chance(0.001) ? 200_000 : random.between(0, 1500), `${random.between(0, 9)}`)
    let mostFiles = 0
    for (let ledger = 0; ledger < 16; ledger++) {
      // The store grows, loses whole subtrees, and grows again.
      const doomed = ledger === 9 || ledger === 10 ? [...model].sort(byBytes).slice(0, model.size * 0.7) : []
      const changes: [string, string | null][] = doomed.map(([key]) => [key, null])
      for (let left = random.pick([1, 60, 1500, 2500]); left > 0; left--) {
        changes.push([anyKey(), random.chance(0.1) ? null : anyValue()])
      }
      const undone = Array.from({ length: 50 }, () => [anyKey(), random.pick([null, 'undone'])])
      for (const [key, value] of changes) value === null ? model.delete(key) : model.set(key, value)
      const sorted = [...model].sort(byBytes)
      const [prefix, from] = [random.pick(STEMS), anyKey()]
      const later = sorted.filter((entry) => byBytes(entry, [from, 0]) >= 0)
      const looks = [
        ['keys', prefix],
        ['range', '', { from, limit: 70 }],
        ['get', from]
      ]
      const seen = [
        sorted.flatMap(([key]) => (key.startsWith(prefix) ? [key] : [])),
        [later.slice(0, 70), later[70]?.[0] ?? null],
        model.get(from) ?? null
      ]
      for (const { dir, writer, reader } of stores) {
        writer.time += 700
        const answers = await writer.run([['batch', '', changes], ['batch', 'refuse', undone], ...looks])
        expect(answers).toEqual([null, '! no', ...seen])
        for (const [index, look] of looks.entries()) expect(await reader.run([look], true)).toEqual([seen[index]])
        expect(hashesOf(dir)).toEqual(hashesOf(stores[0]?.dir as string))
        mostFiles = Math.max(mostFiles, readdirSync(join(dir, 'state/kv.tree')).length)
      }
    }
    // More files than one inner node has children show a tree of three levels.
    expect(mostFiles).toBeGreaterThan(32)
  }
)

it.each(['changes', 'deletions'])('writes few bytes for a few %s in a large store', async (kind) => {
  const dir = await makeState()
  const contract = new ContractDriver(dir, commands[0] as string[], true)
  await contract.run([['batch', '', Array.from({ length: 300_000 }, (_, index) => [`account ${index}`, 1000])]])
  // That has started a purge, and the next one is not due during this test.
  const random = new Random(1)
  let written = 0
  for (let ledger = 0, before = new Set(Object.keys(hashesOf(dir))); ledger < 100; ledger++) {
    const value = kind === 'changes' ? ledger : null
    await contract.run([
      ['batch', '', Array.from({ length: 100 }, () => [`account ${random.between(0, 299_999)}`, value])]
    ])
    const names = readdirSync(join(dir, 'state/kv.tree'))
    const changed = names.filter((name) => name === 'root' || !before.has(name))
    for (const name of changed) written += statSync(join(dir, 'state/kv.tree', name)).size
    before = new Set(names)
  }
  expect(written / 100).toBeLessThan(100_000)
  expect(readdirSync(join(dir, 'state/kv.tree')).length).toBeLessThan(100)
})

it.each(commands)('frees the space of deleted values, large and small (%s)', async (...argv) => {
  const dir = await makeState()
  const contract = new ContractDriver(dir, argv, true)
  const tree = join(dir, 'state/kv.tree')
  const values = [500_000, 10_000, 1000].flatMap((size) =>
    Array.from({ length: 1_000_000 / size }, (_, index) => [`${size} ${index}`, 'x'.repeat(size)])
  )
  await contract.run([['batch', '', [...values, ['kept', 1]]]])
  const deletions = values.map(([key]) => [key, null])
  for (const changes of [deletions, deletions]) await contract.run([['batch', '', changes]])
  expect(await contract.run([['keys', '']])).toEqual([['kept']])
  expect(readdirSync(tree).reduce((sum, name) => sum + statSync(join(tree, name)).size, 0)).toBeLessThan(700_000)
})

it.each(commands)('keeps no version of a deleted value in any file (%s)', async (...argv) => {
  const dir = await makeState()
  const contract = new ContractDriver(dir, argv, true)
  const tree = join(dir, 'state/kv.tree')
  const countSecrets = () =>
    readdirSync(tree).filter((name) => readFileSync(join(tree, name)).includes('secret')).length
  const others = Array.from({ length: 3000 }, (_, index) => [`key ${index}`, 'x'.repeat(1000)])
  await contract.run([['batch', '', [...others, ['key 15', 'first secret']]]])
  await contract.run([['set', 'key 15', 'second secret']])
  expect(countSecrets()).toBe(2)
  contract.time += 1800
  await contract.run([['delete', 'key 15']])
  expect(countSecrets()).toBe(0)
})

it.each(commands)('keeps no replaced value beyond half an hour (%s)', async (...argv) => {
  const dir = await makeState()
  const contract = new ContractDriver(dir, argv, true)
  const tree = join(dir, 'state/kv.tree')
  const hasSecret = () => readdirSync(tree).some((name) => readFileSync(join(tree, name)).includes('secret'))
  const others = Array.from({ length: 300 }, (_, index) => [`key ${index}`, 'x'.repeat(1000)])
  await contract.run([['batch', '', [...others, ['key 15', 'secret']]]])
  await contract.run([['set', 'key 15', 'anonymous']])
  expect(hasSecret()).toBe(true)
  contract.time += 1800
  await contract.run([])
  expect(hasSecret()).toBe(false)
  expect(await contract.run([['get', 'key 15']])).toEqual(['anonymous'])
})

it('rewrites few large values in one execution of a purge, and the same in each library', async () => {
  const keys = Array.from({ length: 12 }, (_, index) => `doc ${10 + index}`)
  const results = []
  for (const argv of commands) {
    const dir = await makeState()
    const contract = new ContractDriver(dir, argv, true)
    // In one ledger, they would make the first purge last until the comments are there.
    for (const key of keys) await contract.run([['set', key, key.padEnd(2_500_000)]])
    await contract.run([['batch', '', keys.map((key) => [`${key} comment`, 'hello'])]])
    contract.time += 1800
    const written: number[] = []
    for (let count = 0; count < 3; count++) {
      const before = hashesOf(dir)
      await contract.run([])
      const made = Object.keys(hashesOf(dir)).filter((path) => !(path in before))
      written.push(made.filter((path) => statSync(join(dir, 'state/kv.tree', path)).size > 2_500_000).length)
    }
    expect(written).toEqual([8, 4, 0])
    results.push(hashesOf(dir))
  }
  for (const result of results) expect(result).toEqual(results[0])
})

it.each(commands)('purges a large store in steps, and again after half an hour (%s)', async (...argv) => {
  const dir = await makeState()
  const contract = new ContractDriver(dir, argv, true)
  const tree = join(dir, 'state/kv.tree')
  const has = (text: string) => readdirSync(tree).some((name) => readFileSync(join(tree, name)).includes(text))
  const keys = Array.from({ length: 120 }, (_, index) => `key ${100 + index}`)
  contract.time -= 1800
  await contract.run([['batch', '', keys.map((key) => [key, `${key} secret`.padEnd(130_000)])]])
  await contract.run([['batch', '', keys.map((key) => [`${key} note`, `${key} private`])]])
  contract.time += 1800
  const deleteNotes = (...some: string[]) => contract.run([['batch', '', some.map((key) => [`${key} note`, null])]])
  const idle = async (seconds: number) => {
    contract.time += seconds
    for (let count = 0; count < 3; count++) await contract.run([])
  }
  const note = () => readFileSync(`${tree}.purge`, 'latin1')

  await deleteNotes('key 100')
  expect(note()).toMatch(/^88200 0 key \d+\t\n$/)
  await idle(0)
  expect(note()).toBe('88200 0 \n')
  await deleteNotes('key 101', 'key 160', 'key 219')
  await contract.run([['set', 'key 160 note', 'new']])
  await idle(1799)
  expect(has('key 219 private')).toBe(true)
  await idle(1)
  const asked = ['key 100', 'key 101', 'key 102', 'key 160', 'key 219']
  expect(asked.filter((key) => has(`${key} private`))).toEqual(['key 102'])
  expect(await contract.run([['get', 'key 160 note']])).toEqual(['new'])
  const before = hashesOf(dir)
  await idle(10_000)
  expect(hashesOf(dir)).toEqual(before)
})

it.each(commands)('moves many files over several ledgers, and loses no change meanwhile (%s)', async (...argv) => {
  const dir = await makeState()
  mkdirSync(join(dir, 'state/kv'))
  for (let index = 10_000; index < 20_005; index++) writeFileSync(join(dir, `state/kv/${index}.json`), `${index}`)
  const contract = new ContractDriver(dir, argv, true)
  await contract.run([
    ['delete', '20003'],
    ['set', '20002', 'new']
  ])
  expect(readdirSync(join(dir, 'state/kv')).sort()).toEqual(['20000.json', '20001.json', '20004.json'])
  const last = [['range', '', { from: '19999' }]]
  const entries = Object.entries({ 19999: 19_999, 20000: 20_000, 20001: 20_001, 20002: 'new', 20004: 20_004 })
  expect([await contract.run(last), await contract.run(last)]).toEqual([[[entries, null]], [[entries, null]]])
  expect(readdirSync(join(dir, 'state'))).toEqual(['kv.tree'])
})
