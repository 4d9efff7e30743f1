import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { shellWord } from '../../base/util/shell-word.ts'
import { PAGE_FOLDER } from '../../governance/programs/page.ts'
import { adapterOf } from '../project/adapters/index.ts'
import { printable } from '../terminal/output.ts'
import type { Network } from './network.ts'
import { HOST } from './ports.ts'

type Served = Pick<Network, 'basePort' | 'peerBasePort' | 'sample'>

export const hasInstalledPage = (nodeDir: string): boolean =>
  existsSync(join(nodeDir, 'bin', PAGE_FOLDER, 'index.html'))

const curl = (...words: string[]): string => `From another terminal: curl ${printable(words.map(shellWord).join(' '))}`

/** Tells an author where the page is, and how curl reaches the contract. HotPocket's ports serve no HTTP. */
export function describeHttp(
  { basePort, peerBasePort, sample }: Served,
  hasPage: boolean,
  settings: unknown
): string[] {
  if (peerBasePort !== undefined) return []
  const origin = `http://${HOST}:${basePort}`
  if (adapterOf(settings) === 'http') {
    const path = sample.map((each) => /^GET (\/\S*)$/.exec(each)?.[1]).find(Boolean) ?? '/'
    return [`The web server answers at ${origin}/, and at the port of each other node.`, curl(origin + path)]
  }
  // curl takes a body that begins with @ for a file's name.
  const message = sample.find((each) => !each.startsWith('@')) ?? 'hello'
  return [...(hasPage ? [`The page is at ${origin}/`] : []), curl('--data-binary', message, `${origin}/v1/request`)]
}
