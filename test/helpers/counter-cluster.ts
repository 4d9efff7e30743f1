import { copyFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Cluster, type ClusterOptions } from './cluster.ts'

const fileOf = (path: string) => new URL(path, import.meta.url).pathname

/** Starts nodes that run a counter of `test/fixtures/clients`, and serve reads. */
export async function startCounters(
  options: Omit<ClusterOptions, 'contract'> & { beforeStart?(cluster: Cluster): void },
  file = 'contract.mjs'
): Promise<Cluster> {
  const config = { reads: 'on', readtimeout: 60_000, ...options.config }
  const cluster = await Cluster.create({ ...options, contract: 'switch.sh', config })
  for (const { dir } of cluster.nodes) {
    await copyFile(fileOf(`../fixtures/clients/${file}`), join(dir, 'bin/contract.mjs'))
    await copyFile(fileOf('../../dist/sdk/contract.js'), join(dir, 'bin/hp-contract.mjs'))
    await writeFile(join(dir, 'bin/command'), 'exec node bin/contract.mjs\n')
  }
  options.beforeStart?.(cluster)
  await cluster.startAll()
  return cluster
}
