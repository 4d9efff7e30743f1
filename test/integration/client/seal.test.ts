import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { bech32 } from '@scure/base'
import { Decrypter, Encrypter, Stanza } from 'age-encryption'
import { describe, expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/keys.ts'
import { fromRecoveryPhrase, loadOrCreateKeyFile, toRecoveryPhrase } from '../../../src/client/node.ts'
import { seal, share, unseal } from '../../../src/client/seal.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const ada = createKeyPair()
const bob = createKeyPair()
const eve = createKeyPair()
/** It spans three of age's chunks. */
const FILE = Uint8Array.from({ length: 140_000 }, (_, index) => index % 251)

/** The user's age keys, as libsodium converts them. */
function ageKeysOf({ publicKey, secretKey }: typeof ada) {
  const sodium = createRequire(import.meta.url)('sodium-native')
  const point = Buffer.alloc(32)
  const scalar = Buffer.alloc(32)
  sodium.crypto_sign_ed25519_pk_to_curve25519(point, Buffer.from(publicKey, 'hex'))
  sodium.crypto_sign_ed25519_sk_to_curve25519(scalar, Buffer.from(secretKey))
  return {
    recipient: bech32.encodeFromBytes('age', point),
    identity: bech32.encodeFromBytes('age-secret-key-', scalar).toUpperCase()
  }
}

describe('sealed data', () => {
  it.for<unknown>(['', '12', '\ufeffé\n', null, [{ price: 2n ** 70n }]])('gives the value %s back', async (value) => {
    expect(await unseal(await seal(value, ada.publicKey), ada)).toEqual(value)
  })

  it.for<[string, (text: string) => string | Uint8Array]>([
    ['as a JSON string', (text) => JSON.stringify(text).replaceAll('+', '\\u002B').replaceAll('/', '\\/')],
    ['indented', (text) => text.replace(/^/gm, '    ')],
    ['quoted in a mail', (text) => text.replace(/^/gm, '> ')],
    ['in a code block', (text) => `\`\`\`\n${text}\`\`\`\n`],
    ['on one line', (text) => text.replaceAll('\n', ' ')]
  ])('opens when it was saved %s', async ([, save]) => {
    const saved = Buffer.from(save(await seal({ price: 1200 }, ada.publicKey)))
    expect(Buffer.from(await unseal(saved, ada)).toString()).toBe('{"price":1200}')
  })

  it('does not pick one of several values out of a text', async () => {
    const text = await seal(1, ada.publicKey)
    for (const wrapped of [text + text, JSON.stringify({ note: text })])
      await expect(unseal(wrapped, ada)).rejects.toThrow('other text surrounds')
  })

  it('refuses what JSON would empty', async () => {
    const handle = await open(import.meta.filename)
    const blob = new Blob(['a'])
    const values = [handle, Readable.from(['a']), blob.stream(), new Response('a'), blob.text(), new Map([[1, 2]])]
    for (const value of [...values, { files: [blob] }])
      await expect(seal(value, ada.publicKey)).rejects.toThrow('read it first')
    await handle.close()
    const order = Object.assign(new (class Order {})(), { at: new Date(0) })
    expect(await unseal(await seal(order, ada.publicKey), ada)).toEqual({ at: '1970-01-01T00:00:00.000Z' })
  })

  it('opens for each named user on any device, and for nobody else', async () => {
    const sealed = await seal('terms', [ada.publicKey, bob.publicKey.toUpperCase()])
    const secondDevice = fromRecoveryPhrase(toRecoveryPhrase(ada))
    for (const keys of [ada, secondDevice, [eve, bob]]) expect(await unseal(sealed, keys)).toBe('terms')
    await expect(unseal(sealed, eve)).rejects.toMatchObject({ code: 'not_for_you' })
  })

  it("keeps a file's bytes, and drops its name and type", async () => {
    const sealed = await seal(new File([FILE], 'offer.pdf', { type: 'application/pdf' }), ada.publicKey)
    expect([sealed.type, 'name' in sealed]).toEqual(['', false])
    expect(Buffer.from(await (await unseal(sealed, ada)).arrayBuffer()).equals(FILE)).toBe(true)
    expect(await unseal(await seal(new ArrayBuffer(0), ada.publicKey), ada)).toEqual(new Uint8Array())
  })

  it("is plain age, under libsodium's conversion of the keys", async () => {
    const { recipient, identity } = ageKeysOf(ada)
    const decrypter = new Decrypter()
    decrypter.addIdentity(identity)
    expect(await decrypter.decrypt(await seal(Buffer.from('out'), ada.publicKey), 'text')).toBe('out')
    const encrypter = new Encrypter()
    encrypter.addRecipient(recipient)
    expect(Buffer.from(await unseal(await encrypter.encrypt('in'), ada)).toString()).toBe('in')
  })

  it('is refused as a whole if it is altered, cut short, or no sealed data', async () => {
    const sealed = await seal(FILE, ada.publicKey)
    const altered = sealed.with(-1, (sealed.at(-1) as number) ^ 1)
    const lastChunkBytes = (FILE.length % 65_536) + 16
    for (const bytes of [altered, sealed.subarray(0, -lastChunkBytes), sealed.subarray(0, 100), FILE, new Uint8Array()])
      await expect(unseal(bytes, ada)).rejects.toMatchObject({ code: 'bad_data' })
    await expect(unseal(undefined as never, ada)).rejects.toMatchObject({ code: 'bad_data' })
  })

  it('is refused if its header or its value would take long to read', async () => {
    const encrypter = new Encrypter()
    encrypter.addRecipient(ageKeysOf(ada).recipient)
    encrypter.addRecipient({ wrapFileKey: () => [new Stanza(['filler'], new Uint8Array(32 * 1024))] })
    await expect(unseal(await encrypter.encrypt('1'), ada)).rejects.toMatchObject({ code: 'bad_data' })
    const deep = await seal(JSON.parse('['.repeat(1001) + ']'.repeat(1001)) as unknown, ada.publicKey)
    await expect(unseal(deep, ada)).rejects.toMatchObject({ code: 'bad_data' })
  })

  it('is made only for usable keys', async () => {
    const smallOrder = [`01${'00'.repeat(31)}`, '00'.repeat(32)]
    const many = Array.from({ length: 257 }, (_, index) => `${index}`)
    for (const users of [[], 'ada', 'ff'.repeat(32), ...smallOrder, many, [ada.publicKey, undefined as never]])
      await expect(seal(1, users)).rejects.toMatchObject({ code: 'bad_key' })
    for (const keys of [[], ada.publicKey as never])
      await expect(unseal('', keys)).rejects.toMatchObject({ code: 'bad_key' })
  })
})

describe('a share', () => {
  const subject = 'order/7'

  it('opens the same data for a new key, which can share it in turn', async () => {
    const sealed = await seal(new Blob([FILE]), ada.publicKey, { subject })
    const shares = [await share(sealed, ada, bob.publicKey, { subject })]
    expect(shares[0]?.length).toBeLessThan(400)
    await expect(unseal(sealed, eve, { shares })).rejects.toMatchObject({ code: 'not_for_you' })
    shares.push(await share(sealed, bob, eve.publicKey, { subject, shares }))
    for (const keys of [ada, bob, eve])
      expect(Buffer.from(await (await unseal(sealed, keys, { shares })).arrayBuffer()).equals(FILE)).toBe(true)
  })

  it('can be made only by a reader, and a false one hides no true one', async () => {
    const sealed = await seal('terms', ada.publicKey, { subject })
    const other = await share(await seal('other', eve.publicKey, { subject }), eve, bob.publicKey, { subject })
    const shares = [
      '',
      await seal('no key', bob.publicKey),
      other,
      await share(sealed, ada, bob.publicKey, { subject })
    ]
    await expect(share(sealed, eve, eve.publicKey, { subject, shares })).rejects.toMatchObject({ code: 'not_for_you' })
    expect(await unseal(sealed, bob, { shares })).toBe('terms')
  })

  it('is refused for a file that release 0.12 has sealed without a subject, which still opens', async () => {
    const keys = fromRecoveryPhrase(`${'abandon '.repeat(23)}art`)
    const sealed = Buffer.from(
      'YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSByWlZUVW1SU1pGWHhCMWUzbjBFbEUwNThmS1RZbTg4bjFCYlp2Y1k4aG1VCmtKcnlyWWYwcytlZVhnbW82bjF3Zk5WZDFyT3dHUU1OZ2RtaGwwWncwS1UKLS0tIGVaS3JXcUxGeVF1eVNkWUkyT1FzRzg3d0ZHSjJGdURlMGxIK0ZrWmhvaUUKPQhltERi70hjM9WqdjRmSOlnHddQs0GOQz+dZVgKEy8L+YMUMQ==',
      'base64'
    )
    await expect(share(sealed, keys, bob.publicKey, {} as never)).rejects.toThrow('needs the `subject`')
    expect(Buffer.from(await unseal(sealed, keys)).toString()).toBe('terms')
  })

  it('is refused for a copy that is passed off as something else', async () => {
    const [bound, unbound] = [await seal(FILE, ada.publicKey, { subject }), await seal(FILE, ada.publicKey)]
    const lineOf = (bytes: Uint8Array) => /-> hp-p2p.*\n.*\n/.exec(Buffer.from(bytes).toString('latin1'))![0]
    const wanted = lineOf(await seal(FILE, eve.publicKey, { subject: 'order/8' }))
    const altered = Buffer.from(Buffer.from(bound).toString('latin1').replace(lineOf(bound), wanted), 'latin1')
    for (const copy of [bound, unbound, altered])
      await expect(share(copy, ada, eve.publicKey, { subject: 'order/8' })).rejects.toMatchObject({ code: 'bad_data' })
  })
})

it('hp-p2p unseal opens a file with a key file or a phrase, and makes no key and replaces no file', async () => {
  const dir = await makeTempDir()
  const at = (name: string): string => join(dir, name)
  const { publicKey } = await loadOrCreateKeyFile(at('key'))
  writeFileSync(at('sealed'), await seal(FILE, [publicKey, ada.publicKey]))
  writeFileSync(at('ada'), toRecoveryPhrase(ada))
  writeFileSync(at('eve'), toRecoveryPhrase(eve))
  const run = (flag: string, key: string, output: string) =>
    callCli(['unseal', at('sealed'), flag, at(key), '--output', at(output)])
  await run('--key', 'key', 'one')
  await run('--phrase', 'ada', 'two')
  for (const name of ['one', 'two']) expect(readFileSync(at(name)).equals(FILE)).toBe(true)
  expect(statSync(at('one')).mode & 0o777).toBe(0o600)
  expect((await run('--key', 'key', 'sealed')).stderr).toContain('exists: name a new file')
  expect((await run('--phrase', 'eve', 'three')).stderr).toContain('hp-p2p: this is sealed for other keys')
  expect((await run('--key', 'missing', 'three')).stderr).toContain('there is no key file')
  expect([existsSync(at('three')), existsSync(at('missing'))]).toEqual([false, false])
})
