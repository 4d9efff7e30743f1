import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { Site } from './cluster.js'

/** The proxy's port lies so far above the node's, and so still in the node's row of ports. */
const PROXY_OFFSET = 3

/**
 * Puts a delaying proxy before each port if the site has a delay. The proxy ends with the site.
 *
 * @returns the ports that other nodes must dial
 */
export async function delayPorts({ delayMs, fail, ended }: Site, ports: number[]): Promise<number[]> {
  if (delayMs === undefined) return ports
  const routes = ports.map((port) => `${port + PROXY_OFFSET}:${port}`)
  const proxy = fork(new URL('delay-proxy.ts', import.meta.url), [String(delayMs), ...routes], { signal: ended })
  proxy.on('error', fail).on('exit', () => fail(new Error('the delaying proxy has ended')))
  await once(proxy, 'message', { signal: ended })
  return ports.map((port) => port + PROXY_OFFSET)
}
