import { join } from 'node:path'
import { callJson } from './call-cli.ts'
import { runCli } from './cli.ts'
import type { Cluster } from './cluster.ts'
import { NodeProcess } from './node-process.ts'
import { findFreePort, HOST } from './ports.ts'

export async function addressOf(node: NodeProcess): Promise<string> {
  const { multiaddrs } = await callJson<{ multiaddrs: string[] }>(['id', node.dir])
  return multiaddrs.find((address) => address.includes(HOST)) ?? (multiaddrs[0] as string)
}

/** Makes the directory of a new node of the cluster by `hp-p2p join`. */
export async function joinBy(cluster: Cluster, name: string, extra: string[] = []): Promise<NodeProcess> {
  const dir = join(cluster.dir, name)
  const ports = { pubport: await findFreePort(), peerport: await findFreePort(), tcpport: await findFreePort() }
  const flags = Object.entries(ports).flatMap(([key, port]) => [`--${key}`, String(port)])
  const address = await addressOf(cluster.node(0))
  const result = await runCli(['join', dir, address, '--no-start', ...flags, ...extra])
  if (result.code !== 0) throw new Error(result.stderr)
  const { publicKey } = await callJson<{ publicKey: string }>(['id', dir])
  const node = new NodeProcess(dir, publicKey, `ws://${HOST}:${ports.pubport}`, ports)
  cluster.nodes.push(node)
  return node
}
