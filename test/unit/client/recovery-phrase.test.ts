import { createHash } from 'node:crypto'
import { wordlist } from '@scure/bip39/wordlists/english.js'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/keys.ts'
import {
  formerStoredKeys,
  fromRecoveryPhrase,
  type KeyPair,
  loadOrCreateStoredKey,
  storeKey,
  toRecoveryPhrase
} from '../../../src/client/node.ts'

const keyOf = (name: string) => createKeyPair(createHash('sha256').update(name).digest())
const hexOf = ({ secretKey }: KeyPair) => Buffer.from(secretKey).toString('hex')
const [ANN, BOB] = [keyOf('ann'), keyOf('bob')]
const WORDS = toRecoveryPhrase(ANN).split(' ')

describe('a recovery phrase', () => {
  it('spells the seed and its checksum, and restores the key that node:crypto derives', () => {
    for (let index = 0; index < 20; index++) {
      const key = keyOf(`user ${index}`)
      const seed = key.secretKey.subarray(0, 32)
      const bytes = [...seed, createHash('sha256').update(seed).digest()[0] as number]
      const bits = bytes.map((byte) => byte.toString(2).padStart(8, '0')).join('')
      const phrase = (bits.match(/.{11}/g) ?? []).map((part) => wordlist[Number.parseInt(part, 2)]).join(' ')
      expect(toRecoveryPhrase(key)).toBe(phrase)
      const restored = fromRecoveryPhrase(phrase)
      expect([restored.publicKey, hexOf(restored)]).toEqual([key.publicKey, hexOf(key)])
    }
  })

  const inColumns = WORDS.slice(0, 12).map((word, row) => `${row + 1}. ${word}\t${row + 13}. ${WORDS[row + 12]}`)
  it.each([
    ['capitals', WORDS.join(' ').toUpperCase()],
    ['a sentence', ` ${WORDS.join('  ').replace(/./, (first) => first.toUpperCase())}. `],
    ['a file from Windows', `\ufeff${WORDS.join('\r\n')}\r\n`],
    ['commas and quotes', `“${WORDS.join(', ')}”`],
    ['hyphens', WORDS.join('-')],
    ['JSON', JSON.stringify(WORDS)],
    ['a numbered list', WORDS.map((word, index) => `${index + 1})${word}`).join('\n')],
    ['a list in two columns', inColumns.join('\n')],
    ['a label', `Recovery phrase: ${WORDS.join(' ')}`],
    ['what editors add', WORDS.map((word) => `${word[0]}\u00ad${word.slice(1)}\u200b`).join('\u00a0')],
    ['accents and wide letters', WORDS.join('\u3000').replaceAll('e', 'é').replaceAll('a', 'ａ')],
    ['four letters of each word', WORDS.map((word) => word.slice(0, 4)).join(' ')]
  ])('is read from %s', (_, typed) => {
    expect(fromRecoveryPhrase(typed).publicKey).toBe(ANN.publicKey)
  })

  it.each([
    [WORDS.with(6, 'abandom'), 'Word 7, "abandom", is not a word of recovery phrases. Did you mean "abandon"?'],
    [WORDS.with(23, 'z00'), 'Word 24, "z00", is not a word of recovery phrases. Check its spelling.'],
    [WORDS.with(1, 'plan'), 'Word 2, "plan"'],
    [WORDS.toSpliced(2, 2, 'zoozone'), 'Word 3, "zoozone"'],
    [['x'.repeat(1_000_000)], `Word 1, "${'x'.repeat(20)}",`],
    [WORDS.slice(1), 'has 24 words, but this has 23'],
    [[], 'has 24 words, but this has 0'],
    [WORDS.toReversed(), 'wrong or out of order']
  ])('names its fault (%#)', (words, message) => {
    const fault = expect.objectContaining({ code: 'bad_key', message: expect.stringContaining(message) })
    expect(() => fromRecoveryPhrase(words.join(' '))).toThrow(fault)
  })
})

/** As in a browser, the entries are the object's own properties. */
function stubStorage(entries: Record<string, string>, room = Number.POSITIVE_INFINITY): Record<string, string> {
  const methods = {
    getItem: (name: string) => entries[name] ?? null,
    removeItem: (name: string) => delete entries[name],
    setItem(name: string, text: string) {
      if (!(name in entries) && Object.keys(entries).length >= room) throw new DOMException('', 'QuotaExceededError')
      entries[name] = text
    }
  }
  vi.stubGlobal('localStorage', Object.setPrototypeOf(entries, methods))
  onTestFinished(() => void vi.unstubAllGlobals())
  return entries
}

describe('the stored key', () => {
  it('is the one that release 0.3 stored, and comes back after another has replaced it', async () => {
    stubStorage({ 'hp-p2p-key': hexOf(ANN) })
    expect((await loadOrCreateStoredKey()).publicKey).toBe(ANN.publicKey)
    storeKey(BOB)
    storeKey(BOB)
    expect((await loadOrCreateStoredKey()).publicKey).toBe(BOB.publicKey)
    expect(formerStoredKeys().map(hexOf)).toEqual([hexOf(ANN)])
    expect(formerStoredKeys('hp-p2p')).toEqual([])
    storeKey(formerStoredKeys()[0] as KeyPair)
    expect((await loadOrCreateStoredKey()).publicKey).toBe(ANN.publicKey)
    expect(formerStoredKeys().map(hexOf)).toEqual([hexOf(BOB)])
  })

  it('stays if there is no room to keep it', () => {
    const entries = stubStorage({ 'hp-p2p-key': hexOf(ANN) }, 1)
    expect(() => storeKey(BOB)).toThrow()
    expect({ ...entries }).toEqual({ 'hp-p2p-key': hexOf(ANN) })
  })

  it('is kept even if it is damaged', async () => {
    const entries = stubStorage({ mine: hexOf(ANN).slice(0, 100) })
    await expect(loadOrCreateStoredKey('mine')).rejects.toMatchObject({ code: 'bad_key' })
    storeKey(BOB, 'mine')
    expect(Object.values(entries)).toEqual([hexOf(BOB), hexOf(ANN).slice(0, 100)])
  })

  it('says on a server where to ask for it', async () => {
    await expect(loadOrCreateStoredKey()).rejects.toMatchObject({
      code: 'unsupported',
      message: expect.stringContaining('only in the browser')
    })
  })
})
