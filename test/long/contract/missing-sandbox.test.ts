/** A machine on which bubblewrap fails, as on Ubuntu 24.04 without its AppArmor profile. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { openNetwork } from '../../../src/cli/devnet/network.ts'
import { runCli, runJson } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { editConfig, onFreePorts } from '../../helpers/node-dir.ts'
import { findFreeRow } from '../../helpers/ports.ts'
import { writeTree } from '../../helpers/trees.ts'

const FORBIDDEN = `#!/bin/sh
[ "$1" = --version ] && exec echo bubblewrap 0.9.0
echo "bwrap: setting up uid map: Permission denied" >&2; exit 1`
const REFUSAL = /the sandbox cannot be used: .*uid map: Permission denied.*allow user namespaces.*"sandbox": "off"/

const base = writeTree(await makeTempDir(), {
  'path/bwrap': FORBIDDEN,
  'project/contract.json': JSON.stringify({ binary: '/bin/sh', binargs: ['bin/run'] }),
  'project/bin/run': 'exit 0\n'
})
const [dir, project] = [join(base, 'node'), join(base, 'project')]
const port = await findFreeRow(10)

const forbidSandbox = () => vi.stubEnv('PATH', `${join(base, 'path')}:${process.env.PATH}`)
const expectRefusal = async (...words: string[]) =>
  expect(await runCli(words)).toMatchObject({ code: 1, stderr: expect.stringMatching(REFUSAL) })

afterEach(() => void vi.unstubAllEnvs())

describe('without a working sandbox', NEEDS_LINUX, () => {
  it('a new node refuses to run, also with the `auto` of an older hp.cfg', async () => {
    forbidSandbox()
    await runJson(['new', dir, '--binary', project, '--pubport', String(port), '--peerport', String(port + 1)])
    await editConfig(dir, { ip: '127.0.0.1', upnp: 'off', roundtime: 200 })
    await expectRefusal('run', dir)
    await editConfig(dir, { sandbox: 'auto' })
    await expectRefusal('run', dir)
    expect(await runCli(['doctor', dir])).toMatchObject({ code: 1, stdout: expect.stringContaining('[no-sandbox]') })
  })

  it('it runs once the sandbox is off, but no command executes its contract unless that is off too', async () => {
    forbidSandbox()
    await editConfig(dir, { sandbox: 'off' })
    const node = await onFreePorts(dir)
    onTestFinished(async () => void (await node.kill()))
    await node.start()
    await expect.poll(async () => (await runJson<{ seq: number }>(['status', dir])).seq).toBeGreaterThan(2)
    expect(await runCli(['deploy', dir, project, '--dry-run'])).toMatchObject({ code: 0 })
    await editConfig(dir, { sandbox: undefined })
    await expectRefusal('deploy', dir, project, '--dry-run')
    await expectRefusal('replay', dir)
    await node.stop()
  })

  it('`join` names the command that goes on, which works once the remedy is applied', async () => {
    forbidSandbox()
    await editConfig(dir, { sandbox: 'off', restrict: false })
    const founder = await onFreePorts(dir)
    onTestFinished(async () => void (await founder.kill()))
    await founder.start()
    await founder.waitFor('its ledgers', ({ seq }) => seq > 0)
    const joined = join(base, 'joined')
    const address = `/ip4/127.0.0.1/tcp/${founder.ports.peerport}/ws`
    vi.stubEnv('HP_P2P_CFG_IP', '127.0.0.1')
    vi.stubEnv('HP_P2P_CFG_UPNP', 'off')
    const { code, stderr } = await runCli([
      'join',
      joined,
      address,
      '--pubport',
      `${port}`,
      '--peerport',
      `${port + 1}`
    ])
    expect([code, stderr]).toEqual([1, expect.stringMatching(REFUSAL)])
    expect(stderr).toContain(`go on with \`hp-p2p run ${joined}\``)
    vi.stubEnv('HP_P2P_CFG_SANDBOX', 'off')
    const node = await onFreePorts(joined)
    onTestFinished(async () => void (await node.kill()))
    await node.start()
    await node.waitFor('the network', ({ seq, sync }) => seq > 0 && sync === 'synced')
    await Promise.all([node.stop(), founder.stop()])
  })

  it('`devnet` and `check` run and say so, and the network keeps no such setting', async () => {
    forbidSandbox()
    const network = join(base, 'network')
    const words = ['--once', '-n', '1', '--contract', 'echo-node', '--dir', network, '--base-port', String(port)]
    expect(await runCli(['devnet', ...words])).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/^warning: .*without a sandbox.*allow user namespaces/m)
    })
    expect(await readFile(join(network, 'node1/cfg/hp.cfg'), 'utf8')).not.toContain('sandbox')
    expect(await runCli(['replay', join(network, 'node1')])).toMatchObject({ code: 0 })
    const { code, stdout, stderr } = await runCli(['check', project])
    expect([code, stdout + stderr]).toEqual([0, expect.stringMatching(/without a sandbox.*Permission denied/)])
  })

  it('`devnet` does not turn the sandbox off if any node demands it, or listens beyond the loopback', async () => {
    forbidSandbox()
    const options = { dir: join(base, 'reachable'), nodes: 2, contract: 'echo-node', basePort: port }
    const findLack = async () => (await openNetwork({ ...options, signal: new AbortController().signal })).sandboxLack
    expect(await findLack()).toContain('Permission denied')
    for (const keys of [{ sandbox: 'on' }, { sandbox: undefined, ip: '0.0.0.0' }]) {
      await editConfig(join(options.dir, 'node2'), keys)
      expect(await findLack()).toBeNull()
    }
  })
})
