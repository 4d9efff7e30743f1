/** Finds the local router, and this machine's address towards it, for the port forwarding in port-mapping.ts. */

import { execFile } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'

const ROUTE_TIMEOUT_MS = 5_000

/** The router's address, from the routing table. Null if there is none. */
export async function readDefaultGateway(): Promise<string | null> {
  try {
    if (process.platform === 'darwin') return await askRoute()
    for (const line of (await readFile('/proc/net/route', 'utf8')).split('\n').slice(1)) {
      const [, destination, gateway] = line.split('\t')
      if (destination !== '00000000' || gateway === undefined || gateway === '00000000') continue
      return [6, 4, 2, 0].map((offset) => Number.parseInt(gateway.slice(offset, offset + 2), 16)).join('.')
    }
  } catch {
    // The table cannot be read, or has no default route.
  }
  return null
}

async function askRoute(): Promise<string | null> {
  const { stdout } = await promisify(execFile)('/sbin/route', ['-n', 'get', 'default'], { timeout: ROUTE_TIMEOUT_MS })
  return /^ *gateway: (\d+(?:\.\d+){3})$/m.exec(stdout)?.[1] ?? null
}

/** This machine's IPv4 address on the interface that leads to `host`, or null. No packet is sent. */
export async function localAddressTowards(host: string): Promise<string | null> {
  const socket = createSocket('udp4')
  try {
    const connected = once(socket, 'connect')
    // Any port will do.
    socket.connect(1, host)
    await connected
    return socket.address().address
  } catch {
    return null
  } finally {
    socket.close()
  }
}
