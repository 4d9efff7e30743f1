import { readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { checkOneChain } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'

/** Replaces the program by hand, as protocols/deploy.md allows. */
async function upgrade({ dir }: NodeProcess): Promise<void> {
  const path = join(dir, 'bin', 'release.sh')
  const program = (await readFile(path, 'utf8')).replace('release=1', 'release=2')
  await writeFile(`${path}.new`, program, { mode: 0o755 })
  await rename(`${path}.new`, path)
}

describe('a contract whose program is replaced', () => {
  it('goes on with the new one on a single node that was killed just as an answer came', async () => {
    const cluster = await Cluster.start({ contract: 'release.sh', nodes: 1, config: { roundtime: 500 } })
    const node = cluster.node(0)
    const user = await cluster.connect(0)
    expect(await user.ask('a\n')).toBe('1 a\n')
    await node.kill()
    await upgrade(node)
    await cluster.startAll()
    const again = await cluster.connect(0, { as: user })
    expect(await again.ask('b\n')).toBe('2 b\n')
    // What the first one left is what the second one goes on with.
    await cluster.waitUntilSettled()
    expect(await readFile(join(node.dir, 'state', 'answers'), 'utf8')).toBe('1 a\n2 b\n')
    await cluster.stopAll()
    await checkOneChain(cluster.nodes, { isStateSettled: false })
  })
  it('goes on with the new one in a running network, whose nodes get it one after another', async () => {
    const cluster = await Cluster.start({ contract: 'release.sh' })
    const user = await cluster.connect(0)
    expect(await user.ask('a\n')).toBe('1 a\n')
    for (const node of cluster.nodes) {
      await upgrade(node)
      // Answered by either program, or void.
      const heard = user.outputs.length + user.notices.length
      user.send('b\n')
      await cluster.waitUntil('an answer', () => user.outputs.length + user.notices.length > heard)
    }
    await cluster.waitUntil('the new program everywhere', async () => (await user.ask('c\n')) === '2 c\n')
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    await checkOneChain(cluster.nodes, { isStateSettled: false })
  })
})
