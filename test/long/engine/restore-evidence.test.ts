import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { findFreePort } from '../../helpers/ports.ts'

const warns = ({ conditions = [] }: NodeStatus) => conditions.some(({ code }) => code === 'validator-equivocates')

it('the alert after a restore among three validators ends by itself, and the evidence stays', async () => {
  const cluster = await Cluster.create({ nodes: 3, contract: 'obedient.sh' })
  const [witness, absent, restored] = [cluster.node(0), cluster.node(1), cluster.node(2)]
  const adminport = await findFreePort()
  const cfg = contractPaths(witness.dir).config
  await writeFile(cfg, JSON.stringify({ ...JSON.parse(await readFile(cfg, 'utf8')), adminport }))
  const metric = async (name: string): Promise<number> => {
    const lines = (await (await fetch(`http://127.0.0.1:${adminport}/metrics`)).text()).split('\n')
    return Number(lines.find((line) => line.startsWith(`hp_p2p_${name} `))?.split(' ')[1])
  }
  // The node reuses a scrape for a moment, so a metric can trail the status.
  const waitForMetric = (name: string, value: number) =>
    cluster.waitUntil(`${name} to be ${value}`, async () => (await metric(name)) === value)
  await cluster.startAll()
  const backup = join(cluster.dir, 'node.backup')
  await callJson(['backup', restored.dir, backup])
  const user = await cluster.connect(2)
  await cluster.closeLedgers(6, user, 'count\n')
  await cluster.waitUntilSettled()

  // The ledger stays open, so the witness still has the first proposal when the second comes.
  const proposals = () => metric(`validator_proposals_total{validator="${restored.publicKey}"}`)
  const before = await proposals()
  await absent.stop()
  user.send('count\n')
  await cluster.waitUntil('its proposal', async () => (await proposals()) > before)
  await restored.kill()
  await rm(restored.dir, { recursive: true })
  await callJson(['restore', backup, restored.dir])
  await restored.start()
  await witness.waitFor('the warning', warns)
  await waitForMetric('validators_equivocating', 1)

  await absent.start()
  await cluster.waitUntilReady()
  await cluster.closeLedgers(2, await cluster.connect(0), 'count\n')
  for (const node of cluster.nodes) await node.waitFor('the end of the warning', (status) => !warns(status))
  await waitForMetric('validators_equivocating', 0)
  await witness.stop()
  await witness.start()
  const { conditions, networkId } = await witness.waitFor('an answer', () => true)
  expect(conditions?.filter(({ cause }) => cause.includes('signed two'))).toMatchObject([
    { code: 'validator-signed-again', severity: 'note', subject: restored.publicKey }
  ])
  const evidence = join(witness.dir, 'hist/evidence')
  const [name = ''] = await readdir(evidence)
  expect(await callCli(['verify', '--evidence', join(evidence, name), '--network', networkId!])).toMatchObject({
    code: 0
  })
})
