import { existsSync, readFileSync } from 'node:fs'

/** Finds the titles of tests and groups, also after the table of an `each`. */
export function titlesIn(file: string): string[] {
  const url = new URL(`../../${file}`, import.meta.url)
  if (!file.endsWith('.test.ts') || !existsSync(url)) return []
  const calls = readFileSync(url, 'utf8').matchAll(/(?:\b(?:it|test|describe)|\))\(\s*(['"`])(.+?)\1,/g)
  return [...calls].map(([, , title = '']) => title)
}
