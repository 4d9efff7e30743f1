import { createHash } from 'node:crypto'
import { expect, it } from 'vitest'
import { describeChanges } from '../../../../src/cli/deploy/changes.ts'
import type { ProgramView } from '../../../../src/operator/admin-api/index.ts'
import { hasHashedName } from '../../../../src/users/http/hashed-names.ts'

const namesOf = (text: string): string[] => text.trim().split(/\s+/)

it('knows the names that bundlers make', () => {
  const made = namesOf(`
    assets/index-BxK3fa_9.js assets/index-D8b4DHJx.css assets/react-CHdo91hT.svg assets/index-C-4fQx2a.js.map
    assets/index.4e1b7c0a.js static/js/main.3f2a1b9c.js static/js/787.cda612ba.chunk.js main.8e0d62a03b1c4f5e97a2.js
    static/media/logo.6ce24c58023cc2f8fd88fe9d219db6c6.svg main-K7QZ2XWB.js _nuxt/DlAUqK2U.js
    _next/static/chunks/webpack.js _app/immutable/entry/start.js`)
  expect(made.filter((name) => !hasHashedName(name))).toEqual([])
})

it('takes no name that people or their databases make', () => {
  const tokens = namesOf(`
    settings Settings UserCard userCard SemiBold BoldItal README_1 OVERVIEW 20240101 2024-Q1a 2024Q1v2 01dec2024 20240101b2
    deadbeef cafe2024 facade01 1920x108 512x512A v1-0-RC1 en-US-v2 iOS17-v2 A4-300px Chapter1 Final_v2 Base64JS HTML5App
    es2015v2 ES6-shim MyWidget PDFThumb Level-10 Big_Dark 1700000000 550e8400-e29b-41d4-a716-4466a54b0c0d`)
  const written = tokens.flatMap((token) =>
    ['assets/app-?.js', 'assets/app.?.css', 'assets/logo-?.png', 'app-?.js'].map((form) => form.replace('?', token))
  )
  const others = namesOf(`
    assets/jquery-3.7.1.min.js assets/page-BxK3fa_9.html assets/user-507f1f77bcf86cd799439011.json
    avatars/507f1f77bcf86cd799439011.png photo-BxK3fa_9.jpg sw.js hp-client.js`)
  expect([...written, ...others].filter(hasHashedName)).toEqual([])
})

it("misses few of Vite's and webpack's hashes", () => {
  const hashes = Array.from({ length: 2000 }, (_, index) => createHash('sha256').update(String(index)).digest())
  const shareOf = (nameOf: (hash: Buffer) => string) => hashes.map(nameOf).filter(hasHashedName).length / hashes.length
  expect(shareOf((hash) => `assets/index-${hash.toString('base64url', 0, 6)}.js`)).toBeGreaterThan(0.93)
  expect(shareOf((hash) => `main.${hash.toString('hex', 0, 10)}.js`)).toBeGreaterThan(0.99)
})

it('lets deploy warn of a file that changes under such a name', async () => {
  const program = (hash: string) => {
    const files = ['assets/a-BxK3fa_9.js', 'a.js'].map((name) => ({ path: `bin/hp-public/${name}`, hash, bytes: 1 }))
    return { binary: '', args: [], files } as unknown as ProgramView
  }
  expect((await describeChanges(program('1'), program('2'))).at(-1)).toEqual([
    'warning',
    [expect.stringContaining('rename'), 'public/assets/a-BxK3fa_9.js']
  ])
})
