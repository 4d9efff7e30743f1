/** A user's ed25519 keys, and the default way to create and use them in a browser. node.ts has the one for Node.js. */
import { keygenAsync, signAsync } from '@noble/ed25519'
import { bytesToHex, concatBytes, hexToBytes } from '@noble/hashes/utils.js'
import { HotPocketClientError } from './errors.ts'

/** A user's ed25519 keys. */
export interface KeyPair {
  /** The public key, in 64 hex digits. */
  publicKey: string
  /** The 32 bytes of the seed, followed by the 32 bytes of the public key. */
  secretKey: Uint8Array
}

/** Creates keys and signatures. Browsers use WebCrypto, and Node.js uses node:crypto. */
export interface KeyTools {
  /** Makes a new ed25519 key pair. */
  createKeyPair(): KeyPair | Promise<KeyPair>
  /** Returns the 64 bytes of the ed25519 signature over exactly these bytes. */
  sign(data: Uint8Array, keyPair: KeyPair): Uint8Array | Promise<Uint8Array>
}

/** Throws when the environment has no WebCrypto: browsers offer it to pages of https:// and localhost alone. */
function requireWebCrypto(): void {
  if (globalThis.crypto?.subtle === undefined) {
    const message =
      'This page cannot sign, because browsers withhold WebCrypto from pages on plain http://. Open it over ' +
      'https://, with wss:// addresses for the nodes. To develop, open it at http://localhost or http://127.0.0.1, ' +
      'and forward the port from another machine, as with `ssh -L 8080:127.0.0.1:8080 HOST`.'
    throw new HotPocketClientError('unsupported', message)
  }
}

/** The DER prefix of an ed25519 private key (RFC 8410). */
const PKCS8_PREFIX = hexToBytes('302e020100300506032b657004220420')

/** A browser's own ed25519 is many times quicker than one in JavaScript. Gives null in a browser that has none. */
const importSeed = (seed: Uint8Array) =>
  crypto.subtle
    .importKey('pkcs8', Uint8Array.of(...PKCS8_PREFIX, ...seed), 'Ed25519', false, ['sign'])
    .catch(() => null)

const nativeKeys = new WeakMap<KeyPair, ReturnType<typeof importSeed>>()

/** Makes keys and signatures with WebCrypto. It is the default in browsers. */
export const webKeyTools: KeyTools = {
  async createKeyPair() {
    requireWebCrypto()
    const { secretKey, publicKey } = await keygenAsync()
    return { publicKey: bytesToHex(publicKey), secretKey: concatBytes(secretKey, publicKey) }
  },
  async sign(data, keyPair) {
    requireWebCrypto()
    const seed = keyPair.secretKey.subarray(0, 32)
    if (!nativeKeys.has(keyPair)) nativeKeys.set(keyPair, importSeed(seed))
    const key = await nativeKeys.get(keyPair)
    if (key === null || key === undefined) return signAsync(data, seed)
    return new Uint8Array(await crypto.subtle.sign('Ed25519', key, data as Uint8Array<ArrayBuffer>))
  }
}
