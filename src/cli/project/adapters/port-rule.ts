/** Keeps a deploy from moving a server's users to another port, by a new adapter or by a port that its command adds. */
import { adaptedOf } from '../../../adapters/arguments.ts'
import { BYTECODE, SEED_DATA } from '../../../adapters/data.ts'
import { findNamedPorts, type PortRule } from '../../../adapters/http/port-choice.ts'
import { ADAPTER_FILE } from '../../../adapters/options.ts'

export interface Program {
  args: string[]
  files: { path: string; hash: string; link?: string | undefined }[]
}

/** The commands add these to a program. */
const isAdded = (path: string): boolean =>
  path === ADAPTER_FILE || [BYTECODE, SEED_DATA].some((name) => path.startsWith(`bin/${name}/`))

const adapterHashOf = ({ files }: Program) => files.find(({ path }) => path === ADAPTER_FILE)?.hash

const listOwn = ({ files }: Program): string =>
  JSON.stringify(files.filter(({ path }) => !isAdded(path)).map(({ path, hash, link }) => [path, link ?? hash]))

/**
 * Returns the option `portrule` of the program that replaces `current`.
 *
 * @param isComparable the adapter in force chooses its port as today's does
 */
export function choosePortRule(next: Program, current: Program, isComparable: boolean): PortRule | undefined {
  const [old, now] = [adaptedOf(current), adaptedOf(next)]
  if (old?.name !== 'http' || now?.name !== 'http' || now.options.port !== undefined) return undefined
  const known = findNamedPorts(old.words)
  if (findNamedPorts(now.words).some((port) => !known.includes(port))) return 'only'
  const isSame = listOwn(next) === listOwn(current) && `${old.words}` === `${now.words}`
  if (!isSame || !isComparable || old.options.port !== undefined) return undefined
  // The same server opens the same ports, so its trial need not doubt the choice that users have had.
  return old.options.portrule ?? (adapterHashOf(next) === adapterHashOf(current) ? undefined : 'lowest')
}
