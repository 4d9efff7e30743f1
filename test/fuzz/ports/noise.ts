/** The caller's side of libp2p's Noise handshake (XX, 25519, ChaChaPoly, SHA256), one step at a time. */
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject
} from 'node:crypto'
import { type KeyPair, Signer } from '../../../src/base/crypto/index.ts'
import { field, Pipe, pump } from './pipe.ts'

const NONE = Buffer.alloc(0)
const KEY_BYTES = 32
const TAG = { authTagLength: 16 }
const PLAIN_MAX = 65_535 - TAG.authTagLength

/** Each message follows its length. One that is too long for that gets a wrong length. */
export function record(body: Uint8Array): Buffer {
  return Buffer.concat([Uint8Array.of(body.length >> 8, body.length), body])
}

const readRecord = async (pipe: Pipe): Promise<Buffer> => pipe.read((await pipe.read(2)).readUInt16BE())
const rawOf = (key: KeyObject): Buffer => key.export({ type: 'spki', format: 'der' }).subarray(-KEY_BYTES)

class Cipher {
  private readonly key: Buffer
  #count = 0

  constructor(key: Buffer) {
    this.key = key
  }

  seal(plain: Uint8Array, known: Buffer = NONE): Buffer {
    const cipher = createCipheriv('chacha20-poly1305', this.key, this.#nonce(), TAG)
    cipher.setAAD(known, { plaintextLength: plain.length })
    return Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()])
  }

  /** The tag is not checked: the node is the test's own. */
  open(sealed: Buffer): Buffer {
    const cipher = createDecipheriv('chacha20-poly1305', this.key, this.#nonce(), TAG)
    return cipher.update(sealed.subarray(0, -TAG.authTagLength))
  }

  #nonce(): Buffer {
    const nonce = Buffer.alloc(12)
    nonce.writeUInt32LE(this.#count++, 4)
    return nonce
  }
}

export class Noise {
  readonly #ephemeral = generateKeyPairSync('x25519')
  readonly #static = generateKeyPairSync('x25519')
  #hash: Buffer = Buffer.from('Noise_XX_25519_ChaChaPoly_SHA256')
  #chain = this.#hash
  #cipher = new Cipher(NONE)
  #theirs: Buffer = NONE
  #sending = new Cipher(NONE)
  #receiving = new Cipher(NONE)

  /** The first message. */
  get first(): Buffer {
    return rawOf(this.#ephemeral.publicKey)
  }

  /** Sends the first message, and reads the second. */
  async begin(pipe: Pipe): Promise<this> {
    await pipe.write(record(this.first))
    const second = await readRecord(pipe)
    this.#theirs = second.subarray(0, KEY_BYTES)
    const sealedKey = second.subarray(KEY_BYTES, 2 * KEY_BYTES + TAG.authTagLength)
    for (const bytes of [NONE, this.first, NONE, this.#theirs]) this.#mixHash(bytes)
    this.#mixKey(this.#ephemeral.privateKey, this.#theirs)
    this.#mixKey(this.#ephemeral.privateKey, this.#cipher.open(sealedKey))
    this.#mixHash(sealedKey)
    this.#mixHash(second.subarray(KEY_BYTES + sealedKey.length))
    // The second message's payload has used the first nonce.
    this.#cipher.seal(NONE)
    return this
  }

  /** The payload of the third message, which proves the caller's key. */
  identity(keys: KeyPair): Buffer {
    const signed = Buffer.concat([Buffer.from('noise-libp2p-static-key:'), rawOf(this.#static.publicKey)])
    const ed25519 = Uint8Array.of(8, 1)
    const key = field(1, ed25519, field(2, Buffer.from(keys.publicKey, 'hex')))
    return Buffer.concat([key, field(2, new Signer(keys).sign(signed))])
  }

  /** The third message with any payload. */
  third(payload: Uint8Array): Buffer {
    const sealedKey = this.#cipher.seal(rawOf(this.#static.publicKey), this.#hash)
    this.#mixHash(sealedKey)
    this.#mixKey(this.#static.privateKey, this.#theirs)
    const sealedPayload = this.#cipher.seal(payload, this.#hash)
    const [sending, receiving] = this.#derive(NONE)
    this.#sending = new Cipher(sending)
    this.#receiving = new Cipher(receiving)
    return record(Buffer.concat([sealedKey, sealedPayload]))
  }

  /** The records that carry `plain` after the handshake. */
  seal(plain: Uint8Array): Buffer {
    const records: Buffer[] = []
    for (let at = 0; at === 0 || at < plain.length; at += PLAIN_MAX)
      records.push(record(this.#sending.seal(plain.subarray(at, at + PLAIN_MAX))))
    return Buffer.concat(records)
  }

  /** Ends the handshake, and returns the encrypted pipe. */
  async finish(below: Pipe, keys: KeyPair): Promise<Pipe> {
    await below.write(this.third(this.identity(keys)))
    const pipe = new Pipe((bytes) => below.write(this.seal(bytes)))
    pump(
      async () => pipe.push(this.#receiving.open(await readRecord(below))),
      () => pipe.close()
    )
    return pipe
  }

  #mixHash(bytes: Buffer): void {
    this.#hash = createHash('sha256').update(this.#hash).update(bytes).digest()
  }

  #mixKey(privateKey: KeyObject, theirs: Buffer): void {
    const publicKey = createPublicKey({
      key: { kty: 'OKP', crv: 'X25519', x: theirs.toString('base64url') },
      format: 'jwk'
    })
    const [chain, key] = this.#derive(diffieHellman({ privateKey, publicKey }))
    this.#chain = chain
    this.#cipher = new Cipher(key)
  }

  #derive(secret: Buffer): [Buffer, Buffer] {
    const keys = Buffer.from(hkdfSync('sha256', secret, this.#chain, NONE, 2 * KEY_BYTES))
    return [keys.subarray(0, KEY_BYTES), keys.subarray(KEY_BYTES)]
  }
}
