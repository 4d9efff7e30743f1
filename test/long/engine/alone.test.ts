import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { describe, expect, it } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'

/** Flips a bit of the last value but some whose key begins so. @returns the number of the last ledger */
async function flipBit(path: string, prefix: string, fromEnd: number): Promise<number> {
  const db = new ClassicLevel<string, Uint8Array>(path, { keyEncoding: 'utf8', valueEncoding: 'view' })
  const keysOf = (start: string) => db.keys({ gte: start, lt: `${start}~` }).all()
  const key = (await keysOf(prefix)).at(-fromEnd) as string
  const value = Buffer.from((await db.get(key)) as Uint8Array)
  value.writeUInt8(value.readUInt8(value.length - 3) ^ 0x10, value.length - 3)
  await db.put(key, value)
  const last = (await keysOf('/ledger/')).at(-1) as string
  await db.close()
  return Number(last.slice('/ledger/'.length))
}

describe('a validator that is alone', () => {
  it('goes on from what its last execution left when the state before that is damaged', async () => {
    const cluster = await Cluster.create({ contract: 'release.sh', nodes: 1, config: { roundtime: 500 } })
    const node = cluster.node(0)
    const program = join(node.dir, 'bin', 'release.sh')
    // Every execution comes to another state: the last one is never agreed on yet.
    await writeFile(
      program,
      (await readFile(program, 'utf8')).replace('release=1', 'release=1; echo run >> state/runs')
    )
    await cluster.startAll()
    const user = await cluster.connect(0)
    expect(await user.ask('a\n')).toBe('1 a\n')
    await cluster.waitUntilSettled()
    await node.stop()
    await rm(join(contractPaths(node.dir).snapshot, 'snapshot', 'runs'))
    await cluster.startAll()
    const again = await cluster.connect(0, { as: user })
    expect(await again.ask('b\n')).toBe('1 b\n')
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    await checkOneChain(cluster.nodes, { isStateSettled: false })
  })

  it('keeps its ledgers and goes on when one near the end or a list of users is damaged', async () => {
    const cluster = await Cluster.start({ contract: 'release.sh', nodes: 1, config: { roundtime: 300 } })
    const node = cluster.node(0)
    let user = await cluster.connect(0)
    expect(await user.ask('a\n')).toBe('1 a\n')
    for (const [prefix, fromEnd] of [
      ['/users/', 1],
      ['/ledger/', 3]
    ] as const) {
      const { seq } = await node.waitFor('an answer', () => true)
      await cluster.waitForSeq(seq + 4)
      await node.stop()
      const tip = await flipBit(contractPaths(node.dir).ledgers, prefix, fromEnd)
      await cluster.startAll()
      await cluster.waitForSeq(tip + 1)
      user = await cluster.connect(0, { as: user })
      expect(await user.ask('b\n')).toBe('1 b\n')
    }
  })

  it('goes on by itself when LevelDB cannot merge a damaged file', async () => {
    const cluster = await Cluster.start({ contract: 'release.sh', nodes: 1, config: { roundtime: 300 } })
    const node = cluster.node(0)
    await cluster.waitForSeq(4)
    await node.stop()
    const { ledgers } = contractPaths(node.dir)
    /** Returns the number of tables that await a merge. */
    const write = async (...names: string[]): Promise<number> => {
      const db = new ClassicLevel<string, Uint8Array>(ledgers, { keyEncoding: 'utf8', valueEncoding: 'view' })
      for (const name of names) await db.put(`/other/${name}`, Buffer.alloc(60_000))
      const tables = Number(db.getProperty('leveldb.num-files-at-level0'))
      await db.close()
      return tables
    }
    // Each opening makes a table of what was written before it. The fourth table has them merged.
    await write('a', 'b')
    await write('a')
    for (const name of await readdir(ledgers)) {
      const bytes = await readFile(join(ledgers, name))
      const at = bytes.lastIndexOf('fe0100'.repeat(100), 'hex')
      if (name.endsWith('.ldb') && at >= 0) await writeFile(join(ledgers, name), bytes.fill(0, at, at + 300))
    }
    for (let tables = 0; tables < 3;) tables = await write('a')
    await cluster.startAll()
    await node.waitFor('a new start', () => node.log().some(({ msg }) => msg.includes('cannot continue')))
    const { seq } = await node.waitFor('an answer', () => true)
    await cluster.waitForSeq(seq + 4)
    await cluster.stopAll()
    await checkOneChain(cluster.nodes, { isStateSettled: false })
  })
})
