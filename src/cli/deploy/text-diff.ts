/**
 * Shows the lines in which a new program differs from the one in force, so that an operator can read what a hash stands
 * for. Another party wrote those lines, and may want to hide one. Whatever is left out is therefore named, and every
 * line is escaped for the terminal.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { structuredPatch } from 'diff'
import type { ProgramView } from '../../admin/index.js'
import { formatCount } from '../../base/format.js'
import { tryDecodeText } from '../../codec/frames.js'
import { printable } from '../terminal/output.js'
import { findChanges, ownFilesFirst } from './changes.js'

const LIMITS = { files: 40, fileBytes: 4 * 1024 * 1024, edits: 2000, lines: 300, lineLength: 500 }
/** These have no shape, yet they make two strings differ, and some are valid names in JavaScript. */
const INVISIBLE = /\p{Default_Ignorable_Code_Point}/gu

export interface ProgramOnDisk extends ProgramView {
  /** The folder whose content is the program's bin/. */
  bin: string
}

/** A missing file is empty. Returns null for what is too large or no text. */
async function readText({ files, bin }: ProgramOnDisk, path: string): Promise<string | null> {
  const file = files.find((each) => each.path === path)
  if (file === undefined) return ''
  if (file.link !== undefined) return `a link to ${file.link}\n`
  if (file.bytes > LIMITS.fileBytes) return null
  const bytes = await readFile(join(bin, path.slice('bin/'.length)))
  return bytes.includes(0) ? null : tryDecodeText(bytes)
}

/** Source maps and minified scripts would bury what a person can read. */
function leaveOutIfLong(line: string): string {
  if (line.length <= LIMITS.lineLength) return line
  const kind = { '+': 'an added', '-': 'a removed' }[line.charAt(0)] ?? 'an unchanged'
  return `not shown: ${kind} line of ${formatCount(line.length - 1, 'character')}`
}

function escapeLine(line: string): string {
  return printable(line).replace(INVISIBLE, (mark) => `\\u{${mark.codePointAt(0)?.toString(16)}}`)
}

function diffLines(before: string | null, after: string | null): string[] {
  if (before === null || after === null) return ['not shown: it is large, or no text']
  if (before === after) return ['the text is the same']
  const patch = structuredPatch('', '', before, after, '', '', { context: 2, maxEditLength: LIMITS.edits })
  if (patch === undefined) return [`not shown: more than ${LIMITS.edits} lines differ`]
  const lines = patch.hunks.flatMap((hunk) => [`@@ line ${hunk.newStart}`, ...hunk.lines])
  const shown = lines.slice(0, LIMITS.lines).map(leaveOutIfLong)
  const hidden = lines.length - shown.length
  return hidden === 0 ? shown : [...shown, `not shown: ${formatCount(hidden, 'more line')}`]
}

/** Returns printable lines for the added and changed files. */
export async function describeTextChanges(from: ProgramOnDisk, to: ProgramOnDisk): Promise<string[]> {
  const changes = findChanges(from, to).filter(({ kind }) => kind !== 'removed')
  const paths = ownFilesFirst(changes, LIMITS.files).map(({ path }) => path)
  const lines: string[] = []
  for (const path of paths.slice(0, LIMITS.files))
    lines.push('', `=== ${path}`, ...diffLines(await readText(from, path), await readText(to, path)))
  if (paths.length > LIMITS.files) lines.push('', `not shown: ${formatCount(paths.length - LIMITS.files, 'more file')}`)
  return lines.map(escapeLine)
}
