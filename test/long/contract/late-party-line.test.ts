import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { Cluster } from '../../helpers/cluster.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { ProjectNetwork } from '../../helpers/project-network.ts'
import { waitUntil } from '../../helpers/wait.ts'

const SLOW = { timeout: 400_000 }
const find = ({ conditions }: NodeStatus, code: string) => conditions?.find((each) => each.code === code)

/** Freezes the nodes while `ask` goes on, and then waits until each has executed several new ledgers with the agreed result. */
async function expectRejoining(nodes: NodeProcess[], requests: number, ask: () => Promise<unknown>): Promise<void> {
  for (const { pid } of nodes) process.kill(pid, 'SIGSTOP')
  try {
    for (let count = 0; count < requests; count++) await ask()
  } finally {
    for (const { pid } of nodes) process.kill(pid, 'SIGCONT')
  }
  for (const node of nodes) {
    const inStep = new Set<number>()
    await waitUntil('the node to execute with the others', async () => {
      await ask()
      const status = await node.waitFor('an answer', () => true)
      const { lastExecution: last, seq, sync } = status
      if (sync === 'synced' && last?.status === 'ok' && last.seq >= seq - 2 && !find(status, 'party-line-late'))
        inStep.add(last.seq)
      else inStep.clear()
      return inStep.size >= 5
    })
    const status = await node.waitFor('an answer', () => true)
    expect(status.lastDifference).toBeNull()
    expect(JSON.stringify([status.conditions, node.warnings()])).not.toMatch(/replay|outvoted|contract-fails/)
  }
}

it('an observer that has paused under traffic takes part in medians again', SLOW, async () => {
  const network = await ProjectNetwork.create()
  const program = `import { serve } from './hp-contract.mjs'
    serve(async (_, { state, party }) => { state.set('price', await party.median(performance.now())); return 'ok' })`
  await writeFile(join(network.project, 'bin/contract.mjs'), program)
  const first = await network.start(await network.found('first'))
  const observer = await network.start(await network.join('observer', first, { invite: ['--observer'] }))
  await network.request(observer, 'x')
  await expectRejoining([observer], 100, () => network.request(first, 'x'))
})

it('without a library, a late validator rejoins, and a timeout names the validator that is down', SLOW, async () => {
  const cluster = await Cluster.start({ contract: 'first-validator.mjs' })
  const [first, late] = cluster.nodes.toSorted((a, b) => (a.publicKey < b.publicKey ? -1 : 1)) as [
    NodeProcess,
    NodeProcess
  ]
  const user = await cluster.connect(cluster.nodes.indexOf(first))
  await user.ask('all')
  await expectRejoining([late], 10, () => user.ask('x'))
  // A node that was down has none of the messages.
  await late.kill()
  await cluster.closeLedgers(4, user, 'x')
  await late.start()
  await expectRejoining([late], 0, () => user.ask('x'))
  expect(late.hasLogged(/was late for the party line/)).toBe(true)
  await user.ask('all')

  await late.kill()
  user.send('all')
  const status = await first.waitFor(
    'the timeout',
    (each) => each.lastExecution?.status === 'failed' && !!find(each, 'party-line-silent')
  )
  const silence = `on the party line, where nothing came from validator ${late.publicKey.slice(0, 8)}`
  expect(status.lastExecution?.reason).toContain(silence)
  expect(find(status, 'party-line-silent')?.cause).toContain(silence)
  expect(JSON.stringify(status.conditions)).not.toContain('replay')
})
