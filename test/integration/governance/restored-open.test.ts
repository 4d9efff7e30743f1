import fs from 'node:fs'
import { expect, it } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import { RestoredOpen } from '../../../src/governance/join/restored-open.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const UNL = [...'abcdefg']
const CLOSED = async () => ({ isClosed: true })

async function restore() {
  const paths = contractPaths(await makeTempDir())
  fs.mkdirSync(paths.hist)
  fs.writeFileSync(paths.restoredOpen, '')
  return { dir: paths.dir, node: await RestoredOpen.open(paths.dir, false) }
}

it.each([
  [3, 2],
  [4, 2],
  [7, 3]
])('of %i validators, stops at %i closed ones, until it has been started as a closed node', async (count, needed) => {
  const { dir, node } = await restore()
  const unl = UNL.slice(0, count)
  await node.ledgerClosed({ header: { timeMs: Date.now() } })
  for (const peer of unl.slice(1, needed)) await node.check(peer, unl, CLOSED)
  const words = `${unl.slice(0, needed).join(', ')} are closed`
  await expect(node.check('a', unl, CLOSED)).rejects.toThrow(words)
  await expect(node.ledgerClosed({ header: { timeMs: Date.now() + 61_000 } })).rejects.toThrow(words)
  await expect(RestoredOpen.open(dir, false)).rejects.toThrow(words)
  await RestoredOpen.open(dir, true)
  await RestoredOpen.open(dir, false)
})

it('is stopped by no single validator, no stranger, and none that only asks', async () => {
  const { dir, node } = await restore()
  const unl = UNL.slice(0, 3)
  for (const peer of ['a', 'a', 'stranger']) await node.check(peer, unl, CLOSED)
  await node.check('b', unl, () => Promise.reject(new Error('`join` serves no list')))
  await node.check('c', unl, async () => ({ isClosed: false }))
  await expect(RestoredOpen.open(dir, false)).resolves.toBeDefined()
})

it('is like any open node once it has followed an open network', async () => {
  const { dir, node } = await restore()
  await node.ledgerClosed({ header: { timeMs: Date.now() + 61_000 } })
  for (const each of [node, await RestoredOpen.open(dir, false)])
    for (const peer of UNL) await expect(each.check(peer, UNL, CLOSED)).resolves.toBeUndefined()
})
