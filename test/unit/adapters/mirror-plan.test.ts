import { describe, expect, it } from 'vitest'
import { bytesOf, type Entry, fitInto } from '../../../src/adapters/mirror-plan.ts'

const ROOM = 4 << 20
const file = (path: string, size: number): Entry => ({ path, kind: 'file', size })

/** A folder whose files alone would fill the room. */
const crowd = (folder: string, extension: string): Entry[] => [
  { path: folder, kind: 'folder', size: 0 },
  ...Array.from({ length: 500 }, (_, index) => file(`${folder}/${index}.${extension}`, 8192))
]

function kindAfterFit(entry: Entry, others: Entry[]): string | undefined {
  const entries = fitInto(ROOM, [entry, ...others], ['data'])
  expect(bytesOf(entries)).toBeLessThanOrEqual(ROOM)
  return entries.find(({ path }) => path === entry.path)?.kind
}

describe('a mirror that does not fit', () => {
  it.each(['server.js', 'server'])('copies the large program %s before many images', (path) => {
    expect(kindAfterFit(file(path, ROOM / 4), crowd('images', 'png'))).toBe('file')
  })

  it.each(['artisan', 'config.ru', 'app.ts', 'index.cgi'])('copies the entry point %s before deeper code', (path) => {
    expect(kindAfterFit(file(path, 8192), crowd('lib', 'rb'))).toBe('file')
  })

  it('copies much small code before one large library', () => {
    expect(kindAfterFit(file('large.so', ROOM / 4), crowd('lib', 'rb'))).toBe('shared')
  })
})
