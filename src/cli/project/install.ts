import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { adminPost, adminRequest } from '../../admin/index.js'
import { removeAll } from '../../base/files.js'
import { ProgramStore } from '../../node/deploy/store.js'
import { copyFolder } from '../../node/program/folders.js'
import { manifestHash } from '../../node/program/manifest.js'
import type { Cluster } from '../devnet/cluster.js'
import { CliError } from '../errors.js'
import { createBundle } from './prepare.js'

const AGREEMENT_TIMEOUT_MS = 90_000
const POLL_MS = 50

/** Deploys a built contract with every node's approval. Returns its first ledger, or null if it was in force already. */
export async function installProgram(staged: string, { nodes, signal }: Cluster): Promise<number | null> {
  const dirs = nodes.filter((node) => node.isAlive).map((node) => node.dir)
  const [first] = dirs
  if (first === undefined) throw new CliError('no node runs any more')
  const inForce = async () => (await adminRequest(first, '/v1/programs')).deployments.at(-1)
  const workDir = `${staged}-bundle`
  await removeAll(workDir)
  const { bin, manifest } = await createBundle(staged, { binary: '', args: [] }, {}, workDir, signal)
  const hash = manifestHash(manifest)
  const isInForce = (await inForce())?.hash === hash
  await Promise.all(
    dirs.map((dir) => new ProgramStore(dir).add(manifest, (root) => copyFolder(bin, join(root, 'bin'))))
  )
  // Approving the program in force withdraws what an interrupted run has approved.
  await Promise.all(dirs.map((dir) => adminPost(dir, '/v1/wishes', { wish: { kind: 'program', hash } })))
  if (isInForce) return null
  for (const endMs = Date.now() + AGREEMENT_TIMEOUT_MS; Date.now() < endMs; await delay(POLL_MS, null, { signal })) {
    const deployment = await inForce()
    if (deployment?.hash === hash) return deployment.seq
  }
  throw new CliError(`the nodes do not agree on the new program: \`hp-p2p status ${first}\` says why`)
}
