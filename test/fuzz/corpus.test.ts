import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { nameOf, readCorpus, writeCorpus } from './engine/corpus.ts'

function makeCorpus(text: string): string {
  const dir = mkdtempSync(join(tmpdir(), 'hp-corpus-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  writeFileSync(join(dir, 'target.txt'), text)
  return dir
}

it('saving replaces the inputs, holds each once, and keeps the regressions', () => {
  const dir = makeCorpus('old:AQ==\nfixed-fault:Ag==\n')
  const [empty, binary] = [new Uint8Array(), Uint8Array.of(0, 10, 255)]
  writeCorpus('target', [binary, empty, binary], dir)
  expect(readCorpus('target', dir)).toEqual(
    [
      { name: nameOf(empty), bytes: empty },
      { name: nameOf(binary), bytes: binary },
      { name: 'fixed-fault', bytes: Uint8Array.of(2) }
    ].sort((a, b) => (a.name < b.name ? -1 : 1))
  )
})

it('a damaged line is an error that says where it is', () => {
  expect(() => readCorpus('target', makeCorpus('good:AQ==\n<<<<<<< HEAD\n'))).toThrow('target.txt:2 is not NAME:BASE64')
})
