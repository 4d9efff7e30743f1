import { blake3 } from 'hash-wasm'
import { expect, it } from 'vitest'
import { BLAKE3, BLAKE3_WARNINGS, PORTABLE_BLAKE3 } from '../../../../src/base/crypto/blake3-library.ts'
import { checksumOf, taggedHash } from '../../../../src/base/crypto/index.ts'

it('hashes parts of any sizes as another library hashes them in one piece', async () => {
  const sizes = [0, 1, 2046, 4091, 4092, 4093, 4096, 4097, 70_000]
  for (const first of sizes) {
    for (const second of sizes) {
      const parts = [Buffer.alloc(first, 'abc'), Buffer.alloc(second, 'defgh'), Buffer.from('end')]
      expect(taggedHash('tag', ...parts)).toBe(await blake3(Buffer.concat([Buffer.from('tag\0'), ...parts])))
      expect(checksumOf(...parts).toString('hex')).toBe(await blake3(Buffer.concat(parts), 64))
    }
  }
})

it('hashes in JavaScript as in machine code, also in pieces and after a reset', () => {
  expect(BLAKE3_WARNINGS).toEqual([])
  const hashers = [new BLAKE3.Blake3Hasher(), new PORTABLE_BLAKE3.Blake3Hasher()]
  for (const size of [0, 1, 64, 1023, 1024, 1025, 70_000]) {
    const data = Buffer.alloc(size + 3, 'abcde').subarray(3)
    const expected = BLAKE3.blake3(data)
    expect(PORTABLE_BLAKE3.blake3(data)).toEqual(expected)
    for (const hasher of hashers) {
      hasher.reset()
      for (const piece of [data.subarray(0, 70), data.subarray(70)]) hasher.update(piece)
      expect([hasher.digest('hex'), hasher.digestBuffer()]).toEqual([expected.toString('hex'), expected])
    }
  }
})
