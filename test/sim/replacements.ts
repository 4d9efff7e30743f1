import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './bundle.ts'

export interface Replacement {
  file: string
  from: string
  to: string
}

/**
 * @param folder where the files are, relative to the repository
 * @returns the changed texts by their files
 * @throws Error when a text to replace is not there exactly once: its mutant must then be brought up to date
 */
export function applyReplacements(folder: string, replacements: readonly Replacement[]): Map<string, string> {
  const texts = new Map<string, string>()
  for (const { file, from, to } of replacements) {
    const parts = (texts.get(file) ?? readFileSync(join(ROOT, folder, file), 'utf8')).split(from)
    if (parts.length !== 2) throw new Error(`${file} has this ${parts.length - 1} times instead of once: ${from}`)
    texts.set(file, parts.join(to))
  }
  return texts
}
