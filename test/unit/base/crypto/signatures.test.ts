import { createHash } from 'node:crypto'
import { Point } from '@noble/ed25519'
import { describe, expect, it } from 'vitest'
import { checkKey, createKeyPair, isPublicKey, Signer, verifySignature } from '../../../../src/base/crypto/index.ts'
import { loadSodium } from '../../../../src/base/crypto/sodium.ts'

const { p: PRIME, n: ORDER } = Point.CURVE()

const numberOf = (bytes: Uint8Array): bigint => BigInt(`0x${Buffer.from(bytes).reverse().toString('hex')}`)
const bytesOf = (value: bigint): Buffer => Buffer.from(value.toString(16).padStart(64, '0'), 'hex').reverse()
const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const times = (point: Point, by: bigint): Point => (by === 0n ? Point.ZERO : point.multiply(by, false))

/** Each has it `index` times. */
const TORSION = Point.fromHex('26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05')
const SMALL_POINTS = Array.from({ length: 8 }, (_, index) => times(TORSION, BigInt(index)))

/** Every 32 bytes that some reader takes for the point: y with the prime added, and where x is 0 either sign. */
function encodingsOf(point: Point): string[] {
  const { x, y } = point.toAffine()
  const signs = x === 0n ? [0n, 1n] : [x & 1n]
  const ys = [y, y + PRIME].filter((value) => value < 2n ** 255n)
  return ys.flatMap((value) => signs.map((sign) => hexOf(bytesOf(value + (sign << 255n)))))
}

const SMALL = SMALL_POINTS.flatMap(encodingsOf)
const secret = numberOf(createHash('sha256').update('secret').digest()) % ORDER
const nonce = numberOf(createHash('sha256').update('nonce').digest()) % ORDER
const own = times(Point.BASE, secret)

function challengeOf(r: Uint8Array, key: Uint8Array, message: Uint8Array): bigint {
  return numberOf(createHash('sha512').update(r).update(key).update(message).digest()) % ORDER
}

/** `known` times the base, and `torsion` times the point of order 8. */
interface Part {
  bytes: Buffer
  known: bigint
  torsion: number
}

function partsOf(known: bigint): Part[] {
  return SMALL_POINTS.flatMap((point, torsion) => {
    const all = known === 0n ? encodingsOf(point) : [hexOf(times(Point.BASE, known).add(point).toBytes())]
    return all.map((hex) => ({ bytes: Buffer.from(hex, 'hex'), known, torsion }))
  })
}

interface Crafted {
  key: string
  message: Buffer
  r: string
  signature: Buffer
  /** The equation of RFC 8032 holds without the cofactor. With it, it always does. */
  holds: boolean
}

function sign(key: Part, r: Part, message: Buffer): Crafted {
  const challenge = challengeOf(r.bytes, key.bytes, message)
  const signature = Buffer.concat([r.bytes, bytesOf((r.known + challenge * key.known) % ORDER)])
  const holds = (BigInt(r.torsion) + challenge * BigInt(key.torsion)) % 8n === 0n
  return { key: hexOf(key.bytes), message, r: hexOf(r.bytes), signature, holds }
}

/** By who knows as much of a secret as there is, one that holds and one that does not where there are such. */
function* craft(): Generator<Crafted> {
  for (const key of [...partsOf(0n), ...partsOf(secret)]) {
    for (const r of [...partsOf(0n), ...partsOf(nonce)]) {
      const all = Array.from({ length: 32 }, (_, index) => sign(key, r, Buffer.from([index])))
      for (const holds of [true, false]) yield* all.filter((crafted) => crafted.holds === holds).slice(0, 1)
    }
  }
}

describe('signatures', () => {
  it('are judged alike by libsodium and every version of Node.js, also those made by somebody who cheats', () => {
    expect(loadSodium()).not.toBeNull()
    const counts = { taken: 0, refused: 0, refusedThoughItHolds: 0 }
    for (const { key, message, r, signature, holds } of craft()) {
      const isExpected = holds && !SMALL.includes(key) && !SMALL.includes(r)
      expect(verifySignature(key, message, signature), `${key} ${r} ${hexOf(message)}`).toBe(isExpected)
      expect(verifySignature(key, message, signature, null)).toBe(isExpected)
      counts[isExpected ? 'taken' : holds ? 'refusedThoughItHolds' : 'refused'] += 1
    }
    expect(counts).toEqual({ taken: 41, refused: 459, refusedThoughItHolds: 264 })
  })

  it('are refused when the owner of a sound key has chosen a first half that only some versions take', () => {
    const [key, r] = [partsOf(secret)[0] as Part, partsOf(0n)[0] as Part]
    expect(hexOf(key.bytes)).toBe(hexOf(own.toBytes()))
    const { message, signature, holds } = sign(key, r, Buffer.from('vote'))
    expect(holds).toBe(true)
    expect(verifySignature(hexOf(key.bytes), message, signature)).toBe(false)
  })

  it('are refused under a key in capitals, which would be another name for the same', () => {
    const pair = createKeyPair()
    const signature = new Signer(pair).sign(Buffer.from('a'))
    expect(verifySignature(pair.publicKey, Buffer.from('a'), signature)).toBe(true)
    expect(verifySignature(pair.publicKey.toUpperCase(), Buffer.from('a'), signature)).toBe(false)
  })
})

describe('a public key', () => {
  it('can be no point of small order, however it is written', () => {
    expect(new Set(SMALL).size).toBe(14)
    for (const key of SMALL) expect(checkKey(key), key).toMatch(/small order/)
  })

  it('has one form', () => {
    for (let y = PRIME; y < 2n ** 255n; y++) {
      for (const sign of [0n, 1n])
        expect(isPublicKey(hexOf(bytesOf(y + (sign << 255n)))), String(y - PRIME)).toBe(false)
    }
    // The largest y that is below the prime and no point of small order.
    expect(isPublicKey(hexOf(bytesOf(PRIME - 2n)))).toBe(true)
    expect(isPublicKey(hexOf(bytesOf(PRIME - 2n + (1n << 255n))))).toBe(true)
  })

  it('is the same from libsodium and node:crypto', () => {
    for (let index = 0; index < 20; index++) {
      const seed = createHash('sha256').update(`${index}`).digest()
      const pair = createKeyPair(seed, null)
      expect(createKeyPair(seed)).toEqual(pair)
      const [ofSeed, ofPair] = [new Signer(seed), new Signer(pair)]
      expect([ofSeed.publicKey, ofSeed.sign(seed)]).toEqual([pair.publicKey, ofPair.sign(seed)])
    }
    expect(() => createKeyPair(Buffer.alloc(31))).toThrow('a seed has 32 bytes')
  })

  it('is what a seed makes', () => {
    for (let index = 0; index < 50; index++) expect(checkKey(createKeyPair().publicKey)).toBeNull()
  })
})
