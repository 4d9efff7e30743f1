import { readFile } from 'node:fs/promises'

/** Returns the first fenced block of that language after a heading. `page` is relative to the repository. */
export async function readSample(page: string, heading: string, language = '\\w+'): Promise<string> {
  const text = await readFile(new URL(`../../${page}`, import.meta.url), 'utf8')
  const code = new RegExp(`\`{3}${language}\n(.*?)\`{3}`, 's').exec(text.split(`# ${heading}\n`)[1] ?? '')?.[1]
  if (code === undefined) throw new Error(`${page} has no sample under "${heading}"`)
  return code
}
