import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { NAME, NEEDS_OFFICE, openOffice, PASSWORD, PROXY, SILENT, UNROUTED } from '../../helpers/office.ts'
import { waitUntil } from '../../helpers/wait.ts'

const HP = [process.execPath, MAIN]
const PYTHON = {
  PYTHONPATH: fileURLToPath(new URL('../../../dist/sdk', import.meta.url)),
  PYTHONDONTWRITEBYTECODE: '1'
}
const REQUEST = "import sys, hp_client; print(hp_client.Client(sys.argv[1]).request('add 1'))"
/** A client would retry until its timeout, so failures are shown by a single attempt. */
const DIAL = `import hp_client; hp_client._connect_or_tunnel(('${UNROUTED}', 8080), 60)`

async function configure(dir: string, keys: object): Promise<void> {
  await editConfig(dir, { upnp: 'off', mdns: false, ...keys })
}

describe('behind a real proxy', NEEDS_OFFICE, () => {
  it('an office takes part through its proxy, and no message has the password', async () => {
    const dir = await makeTempDir()
    const [project, first, second] = [join(dir, 'project'), join(dir, 'first'), join(dir, 'second')]
    const { outside, office, tunnels } = await openOffice(dir, [8080, 22860, 22861])
    expect((await callCli(['init', project])).code).toBe(0)
    expect((await callCli(['new', first, '--binary', project, '--open'])).code).toBe(0)
    await configure(first, { tcpport: 22861 })
    outside.start([...HP, 'run', first]).stdout.resume()
    const statusOf = (node: string) => adminRequest(node, '/v1/status').catch(() => null)
    await waitUntil('the first node', async () => (await statusOf(first))?.sync === 'synced')

    const inOffice = async (command: string[], env: object = {}) => {
      const result = await office.run(command, { ...PYTHON, HTTPS_PROXY: PROXY, DEBUG: 'https-proxy*', ...env })
      expect(result.output).not.toContain(PASSWORD)
      return result
    }
    const byCommand = (place: string, env?: object) =>
      inOffice([...HP, 'client', `ws://${place}`, '--request', 'add 1'], env)
    const byPython = (place: string) => inOffice(['python3', '-c', REQUEST, `http://${place}`])
    const answered = (text: string) => ({ code: 0, output: expect.stringContaining(text) })
    const failed = (text: string) => ({
      code: expect.toSatisfy((code) => code !== 0),
      output: expect.stringContaining(text)
    })

    expect(await byCommand(`${SILENT}:8080`)).toEqual(answered('1'))
    expect(await byPython(`${SILENT}:8080`)).toEqual(answered('2'))
    expect(await byPython(`${NAME}:8080`)).toEqual(answered('3'))
    const before = tunnels().length
    // A direct path is preferred, and NO_PROXY forbids the other.
    expect(await byCommand('10.0.0.1:8080')).toEqual(answered('4'))
    const exempt = { no_proxy: 'example.org, 203.0.113.0/24' }
    expect(await byCommand(`${UNROUTED}:8080`, exempt)).toEqual(failed('ENETUNREACH'))
    expect(await inOffice(['python3', '-c', DIAL], exempt)).toEqual(failed('unreachable'))
    expect(tunnels()).toHaveLength(before)
    const wrong = { https_proxy: PROXY.replace('clerk', 'guest') }
    expect(await byCommand(`${UNROUTED}:8080`, wrong)).toEqual(failed('check the user and the password'))
    expect(await inOffice(['python3', '-c', DIAL], wrong)).toEqual(failed('check the user and the password'))

    const joinAt = (address: string) => inOffice([...HP, 'join', second, address, '--no-start'])
    expect(await joinAt(`/ip4/${UNROUTED}/tcp/22862`)).toEqual(failed('must allow this host and the port 22862'))
    expect((await joinAt(`${NAME}:22860`)).code).toBe(0)
    await configure(second, { peers: [`/ip4/${UNROUTED}/tcp/22861`] })
    const { stdout, stderr } = office.start([...HP, 'run', second], { HTTPS_PROXY: PROXY })
    const log: Buffer[] = []
    for (const stream of [stdout, stderr]) stream.on('data', (chunk) => log.push(chunk))
    await waitUntil('the node in the office', async () => (await statusOf(second))?.sync === 'synced')
    expect(tunnels()).toContain(`${UNROUTED}:22861`)
    expect(await byCommand('127.0.0.1:8080')).toEqual(answered('5'))
    const { checks } = await adminRequest(second, '/v1/doctor')
    expect(checks.find(({ name }) => name === 'proxy')?.found).toContain('http://10.0.0.1:3128 ')
    expect(JSON.stringify(checks) + Buffer.concat(log)).not.toContain(PASSWORD)
    expect(tunnels().filter((target) => !/^(203\.0\.113\.|node\.example)/.test(`${target}`))).toEqual([])
  })
})
