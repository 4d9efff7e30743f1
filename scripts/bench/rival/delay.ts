import { fork } from 'node:child_process'
import { once } from 'node:events'
import { findSocketOwner } from '../../../test/chaos/socket-owner.ts'
import type { Site } from './cluster.ts'

/** The proxy's port lies so far above the node's, and so still in the node's row of ports. */
const PROXY_OFFSET = 3

export const delayBetween = ({ delayMs = 0, distancesMs = [] }: Site, a: number, b: number): number =>
  delayMs + (distancesMs[a] ?? 0) + (distancesMs[b] ?? 0)

/**
 * Puts a delaying proxy before each port if the site has a delay. The proxy ends with the site.
 *
 * @param pids the process of each node, by which a site with distances finds out who dials
 * @returns the ports that other nodes must dial
 */
export async function delayPorts(site: Site, ports: number[], pids = (): (number | null)[] => []): Promise<number[]> {
  const { delayMs, distancesMs, fail, ended } = site
  if (delayMs === undefined) return ports
  const routes = ports.map((port) => `${port + PROXY_OFFSET}:${port}`)
  const proxy = fork(new URL('delay-proxy.ts', import.meta.url), [distancesMs ? 'ask' : String(delayMs), ...routes], {
    signal: ended
  })
  proxy.on('error', fail).on('exit', () => fail(new Error('the delaying proxy has ended')))
  await once(proxy, 'message', { signal: ended })
  proxy.on('message', async ({ callerPort, target }: { callerPort: number; target: number }) => {
    const caller = await findSocketOwner(callerPort, pids())
    // An unknown caller must dial again, because a guess could give a distant node a short link.
    const delayMs = caller === null ? null : delayBetween(site, caller, ports.indexOf(target))
    if (proxy.connected) proxy.send({ callerPort, target, delayMs })
  })
  return ports.map((port) => port + PROXY_OFFSET)
}
