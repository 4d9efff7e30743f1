import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'

it('nobody pauses for a validator that cannot install the deployed program', { timeout: 400_000 }, async () => {
  const cluster = await Cluster.create({ contract: 'echo.sh' })
  const [first, broken] = [cluster.node(0), cluster.node(3)]
  const adminport = await findFreePort()
  await editConfig(first.dir, { adminport })
  await cluster.startAll()
  const { programs } = contractPaths(broken.dir)
  await rm(programs, { recursive: true, force: true })
  await writeFile(programs, 'no folder')
  const project = join(cluster.dir, 'project')
  await callCli(['init', project])
  const quorum = cluster.nodes.slice(0, 3).map(({ dir }) => dir)
  expect(await callCli(['deploy', ...quorum, project, '--wait', '200'])).toMatchObject({ code: 0 })

  const add = async (): Promise<void> => {
    const response = await fetch(`${first.userUrl.replace('ws', 'http')}/v1/request`, { method: 'POST', body: 'add 1' })
    expect(response.status, await response.text()).toBe(200)
  }
  const readPausedSeconds = async (): Promise<number> => {
    const metrics = await (await fetch(`http://${HOST}:${adminport}/metrics`)).text()
    return Number(/^hp_p2p_paused_seconds_total (\S+)/m.exec(metrics)![1])
  }
  await cluster.waitUntil('a lag without the program', async () => {
    await add()
    const [own, peer] = await Promise.all([broken, first].map((node) => node.waitFor('an answer', () => true)))
    return (own!.lag?.ms ?? 0) > 2000 && peer!.notVoting?.some(({ found }) => /lacks the deployed program/.test(found))
  })
  const before = await readPausedSeconds()
  for (let count = 0; count < 20; count++) await add()
  expect(await readPausedSeconds()).toBe(before)
})
