import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const HERE = fileURLToPath(new URL('..', import.meta.url))
export const CORPUS_DIR = join(HERE, 'corpus')
/** Not in the repository. */
export const FINDINGS_DIR = join(HERE, 'findings')
/** Inputs that led to a fault which is mended; they stay whatever they cover. */
const FIXED = 'fixed-'

export interface CorpusEntry {
  name: string
  bytes: Uint8Array
}

export function nameOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex').slice(0, 16)
}

/** An input is a line of text, so that git can compare and merge corpora: its name, a colon, and its bytes in base64. */
const LINE = /^([\w-]+):([A-Za-z0-9+/]*={0,2})$/

/** The kept inputs of a target, in the order of its file. */
export function readCorpus(targetName: string, dir = CORPUS_DIR): CorpusEntry[] {
  const path = join(dir, `${targetName}.txt`)
  if (!existsSync(path)) return []
  return readFileSync(path, 'utf8')
    .split(/\r?\n/)
    .flatMap((line, index) => {
      if (line === '') return []
      const [, name, base64] = LINE.exec(line) ?? []
      if (name === undefined || base64 === undefined) throw new Error(`${path}:${index + 1} is not NAME:BASE64`)
      return { name, bytes: new Uint8Array(Buffer.from(base64, 'base64')) }
    })
}

/** Makes `inputs`, and what was kept for faults, the corpus of the target. */
export function writeCorpus(targetName: string, inputs: readonly Uint8Array[], dir = CORPUS_DIR): void {
  const fixed = readCorpus(targetName, dir).filter(({ name }) => name.startsWith(FIXED))
  const entries = [...fixed, ...inputs.map((bytes) => ({ name: nameOf(bytes), bytes }))]
  const lines = new Set(entries.map(({ name, bytes }) => `${name}:${Buffer.from(bytes).toString('base64')}\n`))
  writeFileSync(join(dir, `${targetName}.txt`), [...lines].sort().join(''))
}

/** @returns the path of the saved input */
export function saveFinding(targetName: string, input: Uint8Array, about: string): string {
  const dir = join(FINDINGS_DIR, targetName)
  mkdirSync(dir, { recursive: true })
  const path = join(dir, nameOf(input))
  writeFileSync(path, input)
  writeFileSync(`${path}.txt`, `${about}\n`)
  return path
}
