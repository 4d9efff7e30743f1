/**
 * The files that `service install` writes into /etc. Each begins with the hash of its other lines, which proves that
 * this command wrote it and that nobody has edited it since. No other file is replaced or deleted.
 */
import { createHash } from 'node:crypto'
import { lstat, readFile } from 'node:fs/promises'
import { replaceFile } from '../../base/util/durable-file.ts'
import { ifThere } from '../../base/util/files.ts'
import { CliError } from '../errors.ts'

/** Later releases must recognise this line, so its words cannot change. */
const withHeader = (text: string): string =>
  `# Written by hp-p2p service install. Do not edit. sha256:${createHash('sha256').update(text).digest('hex')}\n${text}`

export type FileState = { kind: 'absent' | 'foreign' } | { kind: 'own'; text: string }

export async function examineFile(path: string): Promise<FileState> {
  const found = await ifThere(lstat(path))
  if (found === null) return { kind: 'absent' }
  if (!found.isFile()) return { kind: 'foreign' }
  const content = await readFile(path, 'utf8')
  const text = content.slice(content.indexOf('\n') + 1)
  return withHeader(text) === content ? { kind: 'own', text } : { kind: 'foreign' }
}

/** Returns null for an absent file. Throws, with the remedy, for a file that is not this command's to replace. */
export async function readOwnFile(path: string, remedy: string): Promise<string | null> {
  const state = await examineFile(path)
  if (state.kind === 'foreign') throw new CliError(`${path} was written or edited by somebody else: ${remedy}`)
  return state.kind === 'own' ? state.text : null
}

export function writeOwnFile(path: string, text: string): Promise<void> {
  return replaceFile(path, withHeader(text), { mode: 0o644, concurrent: true })
}
