/**
 * Tries the configured ports before a node starts, so that a taken port is reported with its key of hp.cfg and a
 * remedy.
 */

import { createServer } from 'node:net'
import { networkInterfaces } from 'node:os'
import { errorCodeOf, orElse } from '../base/util/thrown.ts'
import { ConfigProblems, type Report } from './errors.ts'
import type { NodeConfig } from './types.ts'

/** With IPv6, at least the loopback has such an address. Some sandboxes refuse to list them. */
export function hasIpv6(): boolean {
  return orElse(
    () => Object.values(networkInterfaces()).some((each) => each?.some(({ family }) => family === 'IPv6')),
    false
  )
}

/** Tries to bind a port. Returns null on success, and otherwise an error code such as 'EADDRINUSE'. */
export function tryPort(host: string, port: number): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error) => resolve(errorCodeOf(error) ?? 'EIO'))
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(null)))
  })
}

function reportPort(key: string, host: string, port: number, code: string, report: Report): void {
  const at = `${key}: port ${port} on ${host}`
  if (code === 'EADDRINUSE') {
    report('port-taken', key, `${at} is taken by another program: stop that one or choose another port`)
  } else if (code === 'EADDRNOTAVAIL') {
    const ipKey = key === 'adminport' ? 'adminip' : 'ip'
    report('port-denied', ipKey, `${ipKey}: ${host} is not an address of this machine: use one that is, or 0.0.0.0`)
  } else if (code === 'EACCES' && port < 1024) {
    report(
      'port-denied',
      key,
      `${at} may not be bound by this user: choose a port above 1023, or give the node's whole directory to root and start it as root`
    )
  } else report('port-denied', key, `${at} cannot be bound (${code})`)
}

/** Lists the ports that a node opens, each with its key of hp.cfg. */
export function listPorts(config: NodeConfig): { key: string; host: string; port: number }[] {
  const ports: [string, string, number | null][] = [
    ['peerport', config.network.host, config.network.wsPort],
    ['tcpport', config.network.host, config.network.tcpPort],
    ['pubport', config.users.host, config.users.port],
    ['hpport', config.users.host, config.users.hpPort ?? null]
  ]
  if (config.admin !== undefined) ports.push(['adminport', config.admin.host, config.admin.port])
  return ports.flatMap(([key, host, port]) => (port === null ? [] : [{ key, host, port }]))
}

/** Throws `ConfigError` if a configured port is taken. A later bind can still fail. */
export async function checkPorts(config: NodeConfig): Promise<void> {
  const problems = new ConfigProblems(config.overridden)
  for (const { key, host, port } of listPorts(config)) {
    const code = await tryPort(host, port)
    if (code !== null) reportPort(key, host, port, code, problems.report)
  }
  problems.throwIfAny()
}
