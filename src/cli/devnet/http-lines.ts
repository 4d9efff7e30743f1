import { shellWord } from '../../base/shell-word.js'
import { printable } from '../terminal/output.js'
import type { Network } from './network.js'
import { HOST } from './ports.js'

/** Tells an author where the page is, and how curl reaches the contract. HotPocket's ports serve no HTTP. */
export function describeHttp({ basePort, peerBasePort, sample }: Network, hasPage: boolean): string[] {
  if (peerBasePort !== undefined) return []
  const url = `http://${HOST}:${basePort}/`
  // curl takes a body that begins with @ for a file's name.
  const message = sample.find((each) => !each.startsWith('@')) ?? 'hello'
  const curl = `From another terminal: curl --data-binary ${printable(shellWord(message))} ${url}v1/request`
  return [...(hasPage ? [`The page is at ${url}`] : []), curl]
}
