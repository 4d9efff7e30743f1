import { once } from 'node:events'
import { readFile, realpath, stat } from 'node:fs/promises'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { extname, join } from 'node:path'
import { HOST } from '../devnet/ports.js'

/** A foreign site can point its own name at this machine, so other names are refused. */
const OWN_HOST = /^(127\.0\.0\.1|localhost)(:\d+)?$/i

/** Browsers insist on these types, and recognise images and fonts by themselves. */
const TYPES: Record<string, string> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css',
  '.js': 'text/javascript',
  '.mjs': 'text/javascript',
  '.json': 'application/json',
  '.svg': 'image/svg+xml',
  '.wasm': 'application/wasm'
}

export interface PageServer {
  url: string
  close(): void
}

/** Returns null for anything but a visible file within the folder. */
async function findFile(folder: string, nodeUrls: string[], request: IncomingMessage) {
  if (!OWN_HOST.test(request.headers.host ?? '')) return null
  const name = decodeURIComponent(new URL(request.url ?? '/', 'http://host').pathname).replace(/\/$/, '/index.html')
  if (name === '/nodes.json') return { name, content: JSON.stringify(nodeUrls) }
  const path = await realpath(join(folder, name))
  const isServed = !name.includes('/.') && path.startsWith(`${await realpath(folder)}/`) && (await stat(path)).isFile()
  return isServed ? { name, content: await readFile(path) } : null
}

/** Serves a project's page on the loopback, with the nodes' URLs as /nodes.json. A taken port is replaced by a free port. */
export async function servePage(folder: string, nodeUrls: string[], port: number): Promise<PageServer> {
  const server = createServer(async (request, response) => {
    const file = await findFile(folder, nodeUrls, request).catch(() => null)
    if (file === null) return void response.writeHead(404, { 'content-type': 'text/plain' }).end('not found\n')
    const type = TYPES[extname(file.name).toLowerCase()] ?? 'application/octet-stream'
    response.writeHead(200, { 'content-type': type, 'cache-control': 'no-store' }).end(file.content)
  })
  const listen = async (wanted: number) => once(server.listen(wanted, HOST), 'listening')
  await listen(port).catch(() => listen(0))
  return {
    url: `http://${HOST}:${(server.address() as AddressInfo).port}/`,
    close: () => server.close().closeAllConnections()
  }
}
