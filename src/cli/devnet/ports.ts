/** Assigns the loopback ports of a local network's nodes, and finds a free range for them. */
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { formatCount } from '../../base/util/format.ts'
import { tryPort } from '../../config/index.ts'
import { CliError, usageError } from '../errors.ts'

export const HOST = '127.0.0.1'
export const DEFAULT_NODES = 4
export const NODES_MAX = 64
/** Each node has a row of ports: the first for users, then peers over WebSocket, then peers over TCP. */
const PORT_STEP = 10
/** These ports lie below the system's range for outgoing connections. */
const FIRST_BASE_PORT = 20_000
const LAST_BASE_PORT = 30_000
/** No node uses this port of its row. Listening on it reserves the range against other devnets. */
const RESERVATION_OFFSET = 8

/** The listener that holds the reservation. A process runs one network at a time, so it keeps only the last one. */
let reservation: Server | undefined

export interface PortPlan {
  nodes: number
  basePort: number
  /** Set for a HotPocket contract. As under hpdevkit, the ports for users and those for peers then each rise by one. */
  peerBasePort?: number | undefined
}

/** A node's ports by their keys in hp.cfg. A port of 0 is off. */
function portsOf({ basePort, peerBasePort }: PortPlan, index: number) {
  if (peerBasePort !== undefined)
    return { hpport: basePort + index, pubport: 0, peerport: peerBasePort + index, tcpport: 0 }
  const first = basePort + index * PORT_STEP
  return { pubport: first, peerport: first + 1, tcpport: first + 2 }
}

const listPorts = (plan: PortPlan) => Array.from({ length: plan.nodes }, (_, index) => portsOf(plan, index))

/**
 * Returns the keys of hp.cfg for a node's ports and peers.
 *
 * @param peerIds of all nodes. Without them both nodes of a pair dial, to learn who is at the address.
 */
export function addressKeysOf(plan: PortPlan, index: number, peerIds?: readonly string[]): Record<string, unknown> {
  const addresses = listPorts(plan).map(({ peerport, tcpport }, node) => {
    const transport = `/ip4/${HOST}/tcp/${tcpport === 0 ? `${peerport}/ws` : tcpport}`
    return peerIds === undefined ? transport : `${transport}/p2p/${peerIds[node]}`
  })
  const peers = addresses.toSpliced(index, 1)
  return { ...portsOf(plan, index), peers }
}

/** @param hotPocketScheme HotPocket's clients expect wss, while this program's client would refuse the self-signed certificate */
export function userUrls(plan: PortPlan, hotPocketScheme: 'ws' | 'wss' = 'ws'): string[] {
  return listPorts(plan).map(({ hpport, pubport }) =>
    hpport === undefined ? `ws://${HOST}:${pubport}` : `${hotPocketScheme}://${HOST}:${hpport}`
  )
}

export async function findTakenPort(plan: PortPlan): Promise<number | null> {
  const ports = listPorts(plan).flatMap((own) => Object.values(own).filter((port) => port > 0))
  if (Math.max(...ports) > 65_535 || new Set(ports).size < ports.length) {
    throw usageError(`--base-port ${plan.basePort} leaves no room for ${formatCount(plan.nodes, 'node')}`)
  }
  for (const port of ports) if ((await tryPort(HOST, port)) !== null) return port
  return null
}

export async function requireFreePorts(plan: PortPlan): Promise<PortPlan> {
  const taken = await findTakenPort(plan)
  if (taken === null) return plan
  throw new CliError(`port ${taken} is taken: stop the other program or choose another --base-port`)
}

/** Nodes take seconds to listen, and a network that starts meanwhile must not find the same ports free. */
async function reserve({ basePort }: PortPlan): Promise<boolean> {
  const server = createServer((socket) => socket.destroy()).unref()
  try {
    await once(server.listen(basePort + RESERVATION_OFFSET, HOST), 'listening')
  } catch {
    return false
  }
  reservation?.close()
  reservation = server
  return true
}

export async function findFreePorts(nodes: number): Promise<PortPlan> {
  const rows = (LAST_BASE_PORT - FIRST_BASE_PORT) / 100
  const start = Math.floor(Math.random() * rows)
  for (let row = 0; row < rows; row++) {
    const plan = { nodes, basePort: FIRST_BASE_PORT + ((start + row) % rows) * 100 }
    if ((await reserve(plan)) && (await findTakenPort(plan)) === null) return plan
  }
  throw new CliError(`no free ports from ${FIRST_BASE_PORT} to ${LAST_BASE_PORT}: give --base-port`)
}
