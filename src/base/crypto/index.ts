export { BLAKE3_WARNINGS } from './blake3-library.ts'
export { BLOCK_PAGES, PAGE_BYTES, PAGE_VALUES_BYTES, PageHasher } from './blake3-pages.ts'
export { blake3, blake3Hex, CHECKSUM_BYTES, checksumOf, createHasher, taggedHash } from './hash.ts'
export { toHex } from './hex.ts'
export {
  createKeyPair,
  isKeyPair,
  type KeyPair,
  PUBLIC_KEY_BYTES,
  SIGNATURE_BYTES,
  Signer,
  verifySignature
} from './keys.ts'
export { checkKey, isPublicKey } from './weak-keys.ts'
