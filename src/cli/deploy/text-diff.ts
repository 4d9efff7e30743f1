/**
 * Shows the lines in which a new program differs from the one in force, so that an operator can read what a hash stands
 * for. Another party wrote those lines, and may want to hide one. Whatever is left out is therefore named, and every
 * line is escaped for the terminal.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { structuredPatch } from 'diff'
import { tryDecodeText } from '../../base/codec/frames.ts'
import { formatCount } from '../../base/util/format.ts'
import type { ProgramView } from '../../operator/admin-api/index.ts'
import { printable } from '../terminal/output.ts'
import { isLibrary, splitBundle } from './bundles.ts'
import { findChanges, ownFilesFirst } from './changes.ts'

const LIMITS = { files: 40, fileBytes: 4 * 1024 * 1024, edits: 2000, lines: 300, lineLength: 500 }
/** For one bundle. The author's own modules get more lines than a file, because no library is among them. */
const MODULE_LIMITS = { modules: 100, ownLines: 2000, libraryLines: 50, allLines: 10_000 }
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

/** Returns null if too many lines differ. `offset` counts the file's lines before `after`. */
function findEdits(before: string, after: string, maxEditLength: number, offset = 0): string[] | null {
  const patch = structuredPatch('', '', before, after, '', '', { context: 2, maxEditLength })
  return patch?.hunks.flatMap((hunk) => [`@@ line ${offset + hunk.newStart}`, ...hunk.lines]) ?? null
}

function cut(lines: string[], most: number): string[] {
  const shown = lines.slice(0, most).map(leaveOutIfLong)
  const hidden = lines.length - shown.length
  return hidden === 0 ? shown : [...shown, `not shown: ${formatCount(hidden, 'more line')}`]
}

const tooMany = (edits: number): string[] => [`not shown: more than ${edits} lines differ`]

/** Compares two bundles module by module, so that a library cannot bury the author's lines. Null for other files. */
function diffModules(before: string, after: string): string[] | null {
  const [from, to] = [splitBundle(before), splitBundle(after)]
  if (to.size < 2) return null
  const changed = [...new Set([...to.keys(), ...from.keys()])]
    .filter((name) => from.get(name)?.text !== to.get(name)?.text)
    .sort((a, b) => Number(isLibrary(a)) - Number(isLibrary(b)))
  const lines = changed.slice(0, MODULE_LIMITS.modules).flatMap((name) => {
    const module = to.get(name)
    if (module === undefined) return [`== ${name}: removed`]
    const most = isLibrary(name) ? MODULE_LIMITS.libraryLines : MODULE_LIMITS.ownLines
    return [`== ${name}`, ...(findEdits(from.get(name)?.text ?? '', module.text, most, module.offset) ?? tooMany(most))]
  })
  const shown = cut(lines, MODULE_LIMITS.allLines)
  if (changed.length > MODULE_LIMITS.modules)
    shown.push(`not shown: ${formatCount(changed.length - MODULE_LIMITS.modules, 'more module')}`)
  const orderIn = (one: typeof to, other: typeof to) => [...one.keys()].filter((name) => other.has(name)).join('\n')
  if (orderIn(from, to) !== orderIn(to, from)) shown.push('not shown: the modules are in a different order')
  return shown
}

function diffLines(before: string | null, after: string | null): string[] {
  if (before === null || after === null) return ['not shown: it is large, or not text']
  if (before === after) return ['the text is the same']
  const lines = findEdits(before, after, LIMITS.edits)
  const byModule = lines !== null && lines.length <= LIMITS.lines ? null : diffModules(before, after)
  return byModule ?? cut(lines ?? tooMany(LIMITS.edits), LIMITS.lines)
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
