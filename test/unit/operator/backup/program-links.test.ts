import { expect, it } from 'vitest'
import type { ArchiveReader } from '../../../../src/operator/backup/archive.ts'
import { readEntry } from '../../../../src/operator/backup/entries.ts'

const PROGRAM = `hist/programs/${'ab'.repeat(32)}`
const archive = { damaged: (words: string) => new Error(words) } as unknown as ArchiveReader
const readLink = (path: string, target: string) =>
  readEntry(archive, Buffer.from(JSON.stringify({ kind: 'link', path: PROGRAM + path, target })))

it('restores the links of a deployed program only within its own bin/', () => {
  expect(readLink('/bin/lib/link', '../run')).toMatchObject({ kind: 'link', target: '../run' })
  expect(() => readLink('/bin/lib/link', '../../manifest')).toThrow('the target of the link')
  for (const path of ['', '/bin', '/manifest']) expect(() => readLink(path, 'x')).toThrow('is neither')
})
