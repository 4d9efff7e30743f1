/**
 * Without a sandbox, all servers of a node share the machine's loopback. Node.js and Python get unix sockets there
 * (preloads.ts). Any other server for ledgers takes its usual TCP port, so each further one must be told a free port.
 * One that does not follow cannot run twice, and its reads go through ledgers.
 */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { IS_SANDBOXED } from '../machine.ts'
import { PORT } from './port-choice.ts'

const NAMED_PORT = new RegExp(`(?<=:|port=)${PORT}(?=/?$)`)

/** Returns a free port for a further server, or undefined if it needs none. */
export async function findFreePort([program = '']: readonly string[]): Promise<number | undefined> {
  if (IS_SANDBOXED || /(^|\/)(node|python[\d.]*)$/.test(program)) return undefined
  const probe = createServer().listen(0, '127.0.0.1')
  await once(probe, 'listening')
  const { port } = probe.address() as AddressInfo
  await once(probe.close(), 'close')
  return port
}

/** Replaces the default port where a command names it, as in `-S 127.0.0.1:8000` or `--port 8000`. */
export function withPort(words: readonly string[], port: number): string[] {
  const isValue = (word: string, at: number) => word === `${PORT}` && /^-(p|.*port)$/.test(words[at - 1] ?? '')
  return words.map((word, at) => (isValue(word, at) ? `${port}` : word.replace(NAMED_PORT, `${port}`)))
}
