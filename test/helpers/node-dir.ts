/** Prepares a node directory that a command has made, so that its node can run beside other tests. */
import { parseConfigText, readConfigText, writeConfig } from '../../src/config/index.ts'
import { NodeProcess } from './node-process.ts'
import { findFreePort, HOST } from './ports.ts'

/** Changes keys of hp.cfg, and returns all of them. */
export async function editConfig(dir: string, keys: object): Promise<Record<string, unknown>> {
  const config = { ...parseConfigText((await readConfigText(dir)).text), ...keys }
  await writeConfig(dir, config)
  return config
}

/** Moves the node to free ports of the loopback, unless `keys` names others. The caller starts and stops it. */
export async function onFreePorts(dir: string, keys: object = {}): Promise<NodeProcess> {
  const own = { pubport: await findFreePort(), peerport: await findFreePort(), tcpport: 0, ip: HOST, ...keys }
  const { pubkey } = await editConfig(dir, own)
  const { pubport, peerport, tcpport } = own
  return new NodeProcess(dir, pubkey as string, `ws://${HOST}:${pubport}`, { pubport, peerport, tcpport })
}
