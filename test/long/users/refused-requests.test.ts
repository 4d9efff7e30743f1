import { randomBytes } from 'node:crypto'
import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { onFreePorts } from '../../helpers/node-dir.ts'
import { succeed } from '../../helpers/project-network.ts'

const CONTRACT = `import { Refusal, serve } from './hp-contract.mjs'
serve(({ text }) => {
  if (!text.startsWith('password')) throw new Refusal('members only')
  return 'done'
})`

const noise = (bytes: number): string => randomBytes(0.75 * bytes).toString('base64')

it('a stranger adds little to the history of a new project, while others keep their service', async () => {
  const base = await makeTempDir()
  const [project, dir, exported] = [join(base, 'project'), join(base, 'node'), join(base, 'all.hpl')]
  await succeed('init', project, '--template', 'node')
  await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  await succeed('new', dir, '--binary', project)
  const node = await onFreePorts(dir, { upnp: 'off' })
  onCleanup(() => node.kill())
  await node.start()
  await node.waitFor('its start', ({ sync }) => sync === 'synced', 180_000)
  const connect = async () => {
    const client = await HotPocketClient.connect([node.userUrl], { keyPair: createKeyPair() })
    onCleanup(() => client.close())
    return client
  }
  const post = async (body: string) => {
    const response = await fetch(`${node.userUrl.replace('ws', 'http')}/v1/request`, { method: 'POST', body })
    return { status: response.status, wait: Number(response.headers.get('retry-after')), text: await response.text() }
  }
  const member = await connect()
  expect(await member.request('password')).toBe('done')

  expect(await post(noise(5e6))).toMatchObject({ status: 413, text: expect.stringContaining('a smaller one first') })
  expect((await post(noise(1e6))).text).toContain('members only')
  for (let count = 0; count < 4; count++) {
    const { status, wait, text } = await post(noise(1e6))
    expect([status, wait > 0, text]).toEqual([429, true, expect.stringContaining(`try again in ${wait} s`)])
  }
  const newcomer = await connect()
  await expect(newcomer.request(noise(1e6))).rejects.toThrow(/refused too many requests from this address/)
  await succeed('ledger', 'export', dir, exported)
  expect((await stat(exported)).size).toBeLessThan(1.1e6)

  expect(await member.request(`password ${noise(3e6)}`)).toBe('done')
  expect(await newcomer.request('password')).toBe('done')
  expect(await newcomer.request(`password ${noise(3e6)}`)).toBe('done')
}, 600_000)
