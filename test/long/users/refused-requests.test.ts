import { randomBytes } from 'node:crypto'
import { readFile, rm, writeFile } from 'node:fs/promises'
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

async function startProject(template: string, file: string, source: string, keys = {}) {
  const base = await makeTempDir()
  const [project, dir, exported] = [join(base, 'project'), join(base, 'node'), join(base, 'all.hpl')]
  await succeed('init', project, '--template', template)
  await writeFile(join(project, file), source)
  const json = join(project, 'contract.json')
  await writeFile(json, JSON.stringify({ ...JSON.parse(await readFile(json, 'utf8')), ...keys }))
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
  const exportHistory = async () => {
    await rm(exported, { force: true })
    await succeed('ledger', 'export', dir, exported)
    return await readFile(exported)
  }
  return { connect, post, exportHistory }
}

it('a stranger adds little to the history of a new project, while others keep their service', async () => {
  const { connect, post, exportHistory } = await startProject('node', 'bin/contract.mjs', CONTRACT)
  const member = await connect()
  expect(await member.request('password')).toBe('done')
  const before = await exportHistory()

  expect(await post(noise(5e6))).toMatchObject({ status: 413, text: expect.stringContaining('a smaller one first') })
  expect((await post(noise(1e6))).text).toContain('members only')
  for (let count = 0; count < 4; count++) {
    const { status, wait, text } = await post(noise(1e6))
    expect([status, wait > 0, text]).toEqual([429, true, expect.stringContaining(`try again in ${wait} s`)])
  }
  const newcomer = await connect()
  await expect(newcomer.request(noise(1e6))).rejects.toThrow(/refused too many requests from this address/)
  expect((await exportHistory()).length - before.length).toBeLessThan(1.1e6)

  expect(await member.request(`password ${noise(3e6)}`)).toBe('done')
  expect(await newcomer.request('password')).toBe('done')
  expect(await newcomer.request(`password ${noise(3e6)}`)).toBe('done')
}, 600_000)

const GATED = {
  node: `import { Refusal, serve } from './hp-contract.mjs'
function gate({ text }, { state }) {
  if (text === 'bug') throw new TypeError('oops')
  if (text.startsWith('rude')) throw new Refusal('members only')
  return text.startsWith(state.get('password', 'please'))
}
serve(({ text, file }) => file?.name ?? text, { gate, mayUpload: ({ file }) => file.size < 10 })`,
  python: `from hp_contract import Refusal, serve
def gate(request, ledger):
    if request.text == "bug": raise TypeError("oops")
    if request.text.startswith("rude"): raise Refusal("members only")
    return request.text.startswith(ledger.state.get("password", "please"))
serve(lambda request, _: request.file["name"] if request.file else request.text, gate=gate, may_upload=lambda request, _: request.file["size"] < 10)`
}

it.for([
  ['node', 'bin/contract.mjs'],
  ['python', 'bin/contract.py']
] as const)('a gate in %s keeps what it refuses out of the history', { timeout: 600_000 }, async ([template, file]) => {
  const { connect, post, exportHistory } = await startProject(template, file, GATED[template], { gate: true })
  const refusal = (message: string) => ({ code: 'contract_error', message, ticket: undefined })
  const stranger = await connect()
  await expect(stranger.request('rude INTRUDER')).rejects.toMatchObject(refusal('members only'))
  await expect(stranger.request('INTRUDER')).rejects.toMatchObject(refusal('you may not send this request'))
  const upload = (content: string, name: string, message: string) => stranger.upload(new File([content], name), message)
  await expect(upload('small', 'INTRUDER', 'rude')).rejects.toMatchObject(refusal('members only'))
  await expect(upload('far too large', 'INTRUDER', 'please')).rejects.toThrow('you may not upload this file')
  for (let count = 0; count < 4; count++) {
    const { status, text } = await post(`rude INTRUDER ${noise(1e6)}`)
    expect([status, JSON.parse(text)]).toMatchObject([422, { effect: 'refused', reason: 'members only' }])
  }

  expect(await upload('small', 'WELCOME', 'please')).toBe('WELCOME')
  expect(await (await connect()).request('bug')).toBe('bug')
  const history = await exportHistory()
  expect([history.includes('WELCOME'), history.includes('INTRUDER')]).toEqual([true, false])
})
