/** `check --write`: puts settings into a project's contract.json, and leaves its other keys as they are written. */
import { readFile, stat } from 'node:fs/promises'
import { applyEdits, modify } from 'jsonc-parser'
import { replaceLinkedFile } from '../../base/util/durable-file.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { CliError } from '../errors.ts'
import { parseContractJson } from './contract-json.ts'

/** Returns false if there is nothing to write. */
export async function writeSettings(
  file: string,
  { adapteroptions, ...keys }: { adapteroptions?: object }
): Promise<boolean> {
  const changes = [
    ...Object.entries(keys).map(([key, value]) => ({ path: [key], value })),
    ...Object.entries(adapteroptions ?? {}).map(([key, value]) => ({
      path: ['adapteroptions', key],
      value
    }))
  ]
  if (changes.length === 0) return false
  try {
    let text = await readFile(file, 'utf8')
    for (const { path, value } of changes)
      text = applyEdits(text, modify(text, path, value, { formattingOptions: { insertSpaces: true, tabSize: 2 } }))
    parseContractJson(text.replace(/^\uFEFF/, ''), file)
    await replaceLinkedFile(file, text, { mode: (await stat(file)).mode & 0o777 })
  } catch (error) {
    throw new CliError(`${file} cannot be changed: ${messageOf(error)}`)
  }
  return true
}
