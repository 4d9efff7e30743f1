/** The lab has no STUN server, so the two nodes have public addresses, behind firewalls that admit no TCP connection. */
import { cp, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { talkAtAll } from '../../../scripts/nat-lab/talk.ts'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { checkOneChain, inputsOf } from '../../helpers/chain.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { run } from '../../helpers/pack.ts'
import { createNetwork, describeLab } from '../../netns/setup.ts'

const VALIDATORS = ['ada', 'bob']
const FIREWALL = `add table inet firewall
add chain inet firewall input { type filter hook input priority 0; }
add rule inet firewall input iifname != "lo" tcp flags & (syn | ack) == syn reject with tcp reset`

/** Runs the manual's commands in a folder above a copy of the build, and returns that copy's program. */
async function installWithWebRtc(): Promise<string> {
  const dir = await makeTempDir()
  await writeFile(join(dir, 'package.json'), '{}')
  const commands = (await readFile(join(PACKAGE_DIR, 'docs/operation.md'), 'utf8')).match(/^ *npm .*webrtc.*$/gm) ?? []
  expect(commands).toHaveLength(1)
  await run(dir, 'bash', '-ec', ['export npm_config_audit=false', ...commands].join('\n'))
  const copy = join(dir, 'hp-p2p')
  for (const name of ['dist', 'package.json']) await cp(join(PACKAGE_DIR, name), join(copy, name), { recursive: true })
  await symlink(join(PACKAGE_DIR, 'node_modules'), join(copy, 'node_modules'))
  return join(copy, 'dist/cli/bin.cjs')
}

describeLab('validators that cannot dial each other', () => {
  it('connect by WebRTC, and close ledgers after their relay has gone', { timeout: 900_000 }, async () => {
    const main = await installWithWebRtc()
    const network = await createNetwork({
      contract: 'counter',
      config: { roundtime: 2000, upnp: 'off' },
      nodes: [
        { name: 'relay', role: 'observer' },
        ...VALIDATORS.map((name) => ({ name, config: { webrtc: true, stun: [] } }))
      ]
    })
    const validators = VALIDATORS.map((name) => network.node(name))
    for (const { host, process } of validators) {
      process.main = main
      await run(network.dir, 'ip', 'netns', 'exec', host.namespace, 'nft', FIREWALL)
    }
    await network.start()
    await network.waitUntilReady(180_000)
    const countLinks = async () =>
      (await network.links()).filter(({ row }) => row.transport === 'webrtc' && !row.relayed).length
    await network.waitUntil('WebRTC at both ends', async () => (await countLinks()) === 2, 180_000)

    await network.node('relay').process.stop()
    await network.waitUntilReady()
    const { answersMs } = await talkAtAll(network, VALIDATORS, 5)
    await network.waitUntilSettled()
    expect(await countLinks()).toBe(2)
    await network.stop()
    const chain = await checkOneChain(validators.map(({ process }) => process))
    expect(answersMs.length).toBeGreaterThan(0)
    expect(inputsOf(chain)).toHaveLength(answersMs.length)
  })
})
