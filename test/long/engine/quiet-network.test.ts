import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { editConfig } from '../../helpers/node-dir.ts'
import { ProjectNetwork, succeed } from '../../helpers/project-network.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { warningsOf } from '../../helpers/warnings.ts'

/** `onLedger` is done in the second execution after the order, and only an idle ledger can bring that. */
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(
  ({ text, readOnly }, { state, schedule, time }) => {
    if (readOnly) return state.get(text, 'none')
    if (text === 'order') state.set('job', 'ordered')
    if (text === 'plan') for (const name of ['differs', 'hangs', 'rings']) schedule(name, { at: time + 2 })
    return 'ordered'
  },
  { jobs: {
    differs: (_, { state, node }) => state.set('node', node),
    hangs() { for (;;); },
    rings: (_, { state }) => state.set('bell', 'rung')
  }, onLedger: ({ state }) => {
    const next = { ordered: 'due', due: 'done' }[state.get('job')]
    if (next) state.set('job', next)
  } }
)`

it("a new project's network is quiet, and nothing waits for its idle ledgers", { timeout: 600_000 }, async () => {
  const network = await ProjectNetwork.create()
  await writeFile(join(network.project, 'bin/contract.mjs'), CONTRACT)
  const dir = await network.found('first')
  // `onLedger` gets a project the short round.
  expect(await editConfig(dir, {})).toMatchObject({ roundtime: 1000 })
  // Whatever waits for an idle ledger now fails the test.
  const first = await network.start(dir, { roundtime: 3_600_000 })
  const second = await network.start(await network.join('second', first))
  expect(await editConfig(second.dir, {})).toMatchObject({ history: 'full' })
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

  // Scheduled jobs get their own ledgers, and bad ones fail alone.
  await rest('a pause after the change')
  await network.request(first, 'plan')
  await waitUntil('the bell', async () => (await network.read(second, 'bell')) === 'rung')
  await first.waitFor('the warning', (status) =>
    /job differs has failed.*not deterministic/.test(warningsOf(status).join())
  )
  await rest('a pause after the jobs')

  await second.kill()
  await first.waitFor('the standstill', (status) => warningsOf(status).join().includes('no ledger has closed'))
})
