import fs from 'node:fs'
import { expect, it } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import { RestoredOpen } from '../../../src/governance/join/restored-open.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const VALIDATOR = 'ab'.repeat(32)

async function restore() {
  const paths = contractPaths(await makeTempDir())
  fs.mkdirSync(paths.hist)
  fs.writeFileSync(paths.restoredOpen, '')
  return { dir: paths.dir, node: await RestoredOpen.open(paths.dir, false) }
}

it('stops at a closed validator, until it has been started as a closed node', async () => {
  const { dir, node } = await restore()
  await node.ledgerClosed({ header: { timeMs: Date.now() } })
  node.closedValidators = () => [VALIDATOR]
  await expect(node.check()).rejects.toThrow(`${VALIDATOR} is closed`)
  await expect(RestoredOpen.open(dir, false)).rejects.toThrow(`${VALIDATOR} is closed`)
  await RestoredOpen.open(dir, true)
  await RestoredOpen.open(dir, false)
})

it('is like any open node once it has followed an open network', async () => {
  const { dir, node } = await restore()
  await node.ledgerClosed({ header: { timeMs: Date.now() + 61_000 } })
  for (const each of [node, await RestoredOpen.open(dir, false)]) {
    each.closedValidators = () => [VALIDATOR]
    await expect(each.check()).resolves.toBeUndefined()
  }
})
