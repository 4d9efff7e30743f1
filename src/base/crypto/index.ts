export { BLAKE3_WARNINGS } from './blake3-library.js'
export { BLOCK_PAGES, PAGE_BYTES, PAGE_VALUES_BYTES, PageHasher } from './blake3-pages.js'
export { blake3, blake3Hex, CHECKSUM_BYTES, checksumOf, createHasher, taggedHash } from './hash.js'
export { toHex } from './hex.js'
export {
  createKeyPair,
  isKeyPair,
  type KeyPair,
  PUBLIC_KEY_BYTES,
  SIGNATURE_BYTES,
  Signer,
  verifySignature
} from './keys.js'
export { checkKey, isPublicKey } from './weak-keys.js'
