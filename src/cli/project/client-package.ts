/** `hp-p2p client --package`: writes the npm package without the node, for an application that only calls a contract. */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ifThere } from '../../base/util/files.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { CliError } from '../errors.ts'
import { printNote } from '../terminal/output.ts'
import { CHANGED_CALLS, writePackage } from './libraries.ts'

/** The whole package has a command, and must not be overwritten either. */
async function holdsClientPackage(folder: string): Promise<boolean> {
  const text = await ifThere(readFile(join(folder, 'package.json'), 'utf8'))
  const manifest = tryParseJson(text ?? '') as { name?: unknown; bin?: unknown } | null | undefined
  return manifest?.name === 'hp-p2p' && manifest.bin === undefined
}

/** Writes into a new or empty folder, or renews the package that is there. */
export async function writeClientPackage(folder: string): Promise<void> {
  const names = (await ifThere(readdir(folder))) ?? []
  if (names.length > 0 && !(await holdsClientPackage(folder)))
    throw new CliError(`${folder} holds other files: name a new folder, such as ${join(folder, 'vendor', 'hp-p2p')}`)
  if ((await writePackage(folder)).wasOutdated) printNote(CHANGED_CALLS)
}
