import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

/** Returns the block of commands with these words from a checkout's guide to containers, so that tests run what it prints. */
export function linesWith(words: string, checkout = resolve(import.meta.dirname, '../..')): string {
  const blocks = readFileSync(join(checkout, 'docs/containers.md'), 'utf8').match(/(^ {4}.*\n)+/gm) ?? []
  const block = blocks.find((each) => each.includes(words))
  if (block === undefined) throw new Error(`The guide has no command with "${words}"`)
  return block
}
