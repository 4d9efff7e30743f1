import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { ProjectNetwork, succeed } from '../helpers/project-network.js'
import { waitUntil } from '../helpers/wait.js'

/** The job runs in the second execution after the request, and only an idle ledger can bring that. */
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(
  (request, { state }) => request.readOnly ? state.get('job', 'none') : (state.set('job', 'ordered'), 'ordered'),
  { onLedger: ({ state }) => {
    const next = { ordered: 'due', due: 'done' }[state.get('job')]
    if (next) state.set('job', next)
  } }
)`

it("a new project's network is quiet, and nothing waits for its idle ledgers", { timeout: 600_000 }, async () => {
  const network = await ProjectNetwork.create()
  await writeFile(join(network.project, 'bin/contract.mjs'), CONTRACT)
  const dir = await network.found('first')
  expect(await network.configure(dir, {})).toMatchObject({ roundtime: 45_000 })
  // Whatever waits for an idle ledger now fails the test.
  const first = await network.start(dir, { roundtime: 3_600_000 })
  const second = await network.start(await network.join('second', first))
  expect(await network.configure(second.dir, {})).toMatchObject({ history: 'full' })
  await second.waitFor('its admission', ({ role }) => role === 'validator', 180_000)

  const rest = (what: string) =>
    first.waitFor(what, ({ lclTimeMs }) => Date.now() - (lclTimeMs ?? Number.POSITIVE_INFINITY) > 4000, 180_000)
  await rest('a pause after the join')
  expect(await network.request(second, 'order')).toBe('ordered')

  // Only one of the two validators approves, so a few ledgers close, and then the network rests again.
  await succeed('config', 'set', first.dir, 'listeners', '100')
  await waitUntil('the job', async () => (await network.read(second, 'job')) === 'done')
  await rest('a pause with a pending approval')
  await succeed('config', 'set', second.dir, 'listeners', '100', '--wait', '120')

  await second.kill()
  await first.waitFor('the standstill', ({ warnings }) => warnings.join().includes('no ledger has closed'))
})
