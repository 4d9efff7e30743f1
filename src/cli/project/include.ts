/**
 * The key `include` of contract.json. Hidden entries directly in bin/ stay behind, because they often hold secrets. But
 * frameworks also build into folders such as .next, so a project can name those that belong to its program.
 */
import { readdir } from 'node:fs/promises'
import { join, posix } from 'node:path'
import { ifThere, statOrNull } from '../../base/util/files.ts'
import { showValue, WrongValue } from '../../config/specs.ts'
import { isIncludable } from '../../governance/programs/left-out.ts'
import { CliError } from '../errors.ts'

const INCLUDED_MAX = 64

const withoutSlash = (path: string): string => posix.normalize(path).replace(/\/$/, '')

/** @throws WrongValue */
export function readIncludedPaths(value: unknown): string[] {
  const example = '["bin/.next/"]'
  if (!Array.isArray(value) || value.length > INCLUDED_MAX || !value.every((each) => typeof each === 'string'))
    throw new WrongValue(
      `must be an array of at most ${INCLUDED_MAX} paths, such as ${example}; it is ${showValue(value)}`
    )
  for (const given of value) {
    const path = withoutSlash(given)
    if (path.includes('*')) throw new WrongValue(`has ${showValue(given)}, but does not accept patterns`)
    if (isIncludable(path)) continue
    throw new WrongValue(
      /^bin\/\.[^/]+$/.test(path)
        ? `has ${showValue(given)}, the usual name of a secret or a temporary file, and every peer can fetch a program: put what nodes need under another name, or variables into "env"`
        : `has ${showValue(given)}, but takes hidden files and folders directly in bin/, as in ${example}`
    )
  }
  return value
}

/** Returns the hidden entries that a project's program has. */
export async function findIncluded(root: string, given: readonly string[]): Promise<string[]> {
  const listed = given.map(withoutSlash)
  for (const path of listed) {
    if ((await statOrNull(join(root, path))) === null)
      throw new CliError(`include in contract.json has ${path}, which does not exist: build it, or remove the entry`)
  }
  return [...new Set(listed)].sort()
}

/** Lists what `include` could name. Folders end with a slash. */
export async function listIncludable(root: string): Promise<string[]> {
  const paths = ((await ifThere(readdir(join(root, 'bin')))) ?? []).map((name) => `bin/${name}`).filter(isIncludable)
  const mark = async (path: string) => ((await statOrNull(join(root, path)))?.isDirectory() ? `${path}/` : path)
  return await Promise.all(paths.sort().map(mark))
}
