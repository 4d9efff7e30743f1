import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { onCleanup } from '../../helpers/cleanup.ts'
import { ProjectNetwork } from '../../helpers/project-network.ts'

const CONTRACT = `import { serve } from './hp-contract.mjs'
await new Promise((done) => setTimeout(done, 6000))
serve((_, { state }) => {
  state.set('total', state.get('total', 0) + 1)
  return 'added'
})`

it('a node whose program starts slowly catches up under load, and stops copying', { timeout: 600_000 }, async () => {
  const network = await ProjectNetwork.create()
  await writeFile(join(network.project, 'bin/contract.mjs'), CONTRACT)
  const first = await network.start(await network.found('first'))
  const second = await network.start(await network.join('second', first, { invite: ['--observer'] }))
  await second.kill()
  // Enough ledgers that a copy is quicker than a replay.
  for (let count = 0; count < 150; count++) await network.request(first, 'add')
  // Only a node that executes faster than its network can arrive, and a busy machine replays few ledgers a second.
  const load = setInterval(() => network.request(first, 'add').catch(() => {}), 700)
  onCleanup(async () => clearInterval(load))
  const missed = (await first.status())!.seq
  await second.start()
  await second.waitFor(
    'executing the newest ledger',
    ({ seq, lastExecution }) => seq > missed + 60 && (lastExecution?.seq ?? 0) >= seq - 1,
    300_000
  )
  const copies = (await readFile(second.logPath, 'utf8')).split('does not execute ledgers').length - 1
  expect(copies).toBeLessThanOrEqual(2)
})
