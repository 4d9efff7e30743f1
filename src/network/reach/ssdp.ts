/** SSDP, the discovery step of UPnP: searches the local network by multicast for a router that can forward ports. */

import { createSocket } from 'node:dgram'
import { raceAbort } from '../wire/deadline.ts'

const GROUP = { address: '239.255.255.250', port: 1900 }
const ROUTER = 'urn:schemas-upnp-org:device:InternetGatewayDevice:'
/** Some routers of version 2 ignore a search for version 1. */
const VERSIONS = [1, 2]
/** A datagram may be lost. */
const ASK_EVERY_MS = 2000

/**
 * Returns the description URL of the first router that answers. Without an answer, it rejects with the signal's reason.
 *
 * @param internalHost this machine's address on the network to search
 */
export async function findRouter(internalHost: string, signal: AbortSignal, group = GROUP): Promise<URL> {
  signal.throwIfAborted()
  const host = `${group.address}:${group.port}`
  const socket = createSocket('udp4')
  let timer: NodeJS.Timeout | undefined
  try {
    const found = new Promise<URL>((resolve, reject) => {
      socket.on('error', reject)
      socket.on('message', (message, { address }) => {
        const location = readLocation(message.toString('latin1'), address)
        if (location !== null) resolve(location)
      })
      const ask = (): void => {
        for (const version of VERSIONS) {
          const lines = [`HOST: ${host}`, 'MAN: "ssdp:discover"', 'MX: 1', `ST: ${ROUTER}${version}`]
          socket.send(`M-SEARCH * HTTP/1.1\r\n${lines.join('\r\n')}\r\n\r\n`, group.port, group.address)
        }
      }
      socket.once('listening', () => {
        try {
          // Some systems would otherwise choose another interface.
          socket.setMulticastInterface(internalHost)
          ask()
          timer = setInterval(ask, ASK_EVERY_MS)
        } catch (error) {
          reject(error)
        }
      })
      socket.bind(0, internalHost)
    })
    return await raceAbort(found, signal)
  } finally {
    clearInterval(timer)
    socket.close()
  }
}

/** Returns null unless a router names a location on its own address. No answer may send us to another machine. */
function readLocation(text: string, sender: string): URL | null {
  const [status, ...lines] = text.split(/\r?\n/)
  const headerOf = (name: string): string =>
    lines
      .find((line) => line.toLowerCase().startsWith(`${name}:`))
      ?.slice(name.length + 1)
      .trim() ?? ''
  const location = headerOf('location')
  if (!/^HTTP\/1\.1 200/.test(status ?? '') || !headerOf('st').startsWith(ROUTER) || !URL.canParse(location))
    return null
  const url = new URL(location)
  return url.protocol === 'http:' && url.hostname === sender ? url : null
}
