/** A small static web server with which `hp-p2p dev` serves a project's client/ folder. */
import { once } from 'node:events'
import { readFile, realpath, stat } from 'node:fs/promises'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { mediaTypeOf, namesOf } from '../../users/http/pages.ts'
import { parseTarget } from '../../users/http/target.ts'
import { HOST } from '../devnet/ports.ts'

/** Other host names are refused, as a defence against DNS rebinding. */
const OWN_HOST = /^(127\.0\.0\.1|localhost)(:\d+)?$/i

/** Returns null for anything but a visible file within the folder. */
async function findFile(folder: string, nodeUrls: string[], request: IncomingMessage) {
  if (!OWN_HOST.test(request.headers.host ?? '')) return null
  const name = namesOf(parseTarget(request.url ?? '/').path)?.join('/')
  if (name === undefined) return null
  if (name === 'nodes.json') return { name, content: JSON.stringify(nodeUrls) }
  const path = await realpath(join(folder, name))
  const isServed = path.startsWith(`${await realpath(folder)}/`) && (await stat(path)).isFile()
  return isServed ? { name, content: await readFile(path) } : null
}

/**
 * Serves a project's client/ on the loopback, with the nodes' URLs as /nodes.json. Unlike public/, that folder is no part
 * of the program, so no node has it. A taken port is replaced by a free port.
 */
export async function servePage(folder: string, nodeUrls: string[], port: number) {
  const server = createServer(async (request, response) => {
    const file = await findFile(folder, nodeUrls, request).catch(() => null)
    if (file === null) return void response.writeHead(404, { 'content-type': 'text/plain' }).end('not found\n')
    const type = mediaTypeOf(file.name)
    response.writeHead(200, { 'content-type': type, 'cache-control': 'no-store' }).end(file.content)
  })
  const listen = async (wanted: number) => once(server.listen(wanted, HOST), 'listening')
  await listen(port).catch(() => listen(0))
  return {
    url: `http://${HOST}:${(server.address() as AddressInfo).port}/`,
    close: () => server.close().closeAllConnections()
  }
}
