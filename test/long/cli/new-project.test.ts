import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NodeProcess } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'

it("a new project's network takes only signed inputs, and serves one-time users while its program asks for that", async () => {
  const folder = await makeTempDir()
  const [project, dir] = [join(folder, 'project'), join(folder, 'node')]
  const ports = { pubport: await findFreePort(), peerport: await findFreePort(), tcpport: await findFreePort() }
  const flags = Object.entries(ports).flatMap(([key, port]) => [`--${key}`, String(port)])
  await callCli(['init', project])
  const { publicKey } = await callJson<{ publicKey: string }>(['new', dir, '--binary', project, ...flags])
  const node = new NodeProcess(dir, publicKey, `ws://${HOST}:${ports.pubport}`, ports)
  onCleanup(() => node.kill())
  await node.start()
  await node.waitFor('a ledger', ({ seq }) => seq > 0)
  const post = (body: string) => fetch(`http://${HOST}:${ports.pubport}/v1/request`, { method: 'POST', body })

  const unsigned = await HotPocketClient.connect(node.userUrl, { sign: false })
  await expect(unsigned.request('add 100')).rejects.toMatchObject({ code: 'input_refused' })
  await unsigned.close()

  const client = await HotPocketClient.connect(node.userUrl)
  const heard: unknown[] = []
  client.on('output', ({ text }) => heard.push(text))
  client.on('notice', ({ notice }) => notice === 'input_refused' && heard.push(notice))
  client.send('add 1\n')
  await waitUntil('the output', () => heard.length > 0)
  await client.close()
  expect(heard).toEqual(['1\n'])
  expect(await (await post('add 2')).text()).toBe('3')

  const file = join(project, 'contract.json')
  await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), onetimeusers: false }))
  const { code, stderr } = await callCli(['deploy', dir, project, '--wait', '200'])
  expect([code, stderr]).toEqual([0, expect.not.stringContaining('unsigned inputs')])
  await waitUntil('the refusal', async () => (await post('get')).status === 403)
}, 300_000)
