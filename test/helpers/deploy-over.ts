/** Asks which adapter options a deploy gives a program, without a network. */
import { adaptedOf, toArguments } from '../../src/adapters/arguments.ts'
import { ADAPTER_FILE, type AdaptedCommand } from '../../src/adapters/options.ts'
import { WIRE } from '../../src/base/model/wire.ts'
import { addDeployOptions } from '../../src/cli/project/adapters/deploy-options.ts'
import type { Network } from '../../src/cli/project/adapters/times-rule.ts'
import type { ContractManifest } from '../../src/governance/programs/manifest.ts'
import { makeTempDir } from './cluster.ts'
import { writeTree } from './trees.ts'

/** Without a release, the adapter is today's. */
type Program = Partial<AdaptedCommand> & { release?: number }

const manifestOf = ({ release, ...command }: Program) =>
  ({
    binary: 'node',
    args: [ADAPTER_FILE, ...toArguments({ name: 'http', options: {}, words: ['app'], ...command })],
    files: [{ path: ADAPTER_FILE, hash: String(release) }]
  }) as ContractManifest

export async function deployOver(old: Program, now: Program, network: Partial<Network & { wireVersion: number }> = {}) {
  const { release = 13 } = old
  const adapter = release < 5 ? 'flushWarnings();\n' : `//! hp-p2p adapter, version 0.${release}.0\n`
  const dir = writeTree(network.dir ?? (await makeTempDir()), {
    [ADAPTER_FILE]: adapter,
    'state/.keep': ''
  })
  const to = { lacksWorld: false, wireVersion: WIRE.newest, ...network, dir }
  const { manifest, notes } = await addDeployOptions(manifestOf(now), manifestOf(old), to)
  return { options: (adaptedOf(manifest) as AdaptedCommand).options, notes }
}
