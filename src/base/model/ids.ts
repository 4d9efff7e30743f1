// Hashes and public keys are lower-case hex strings, so that they can be compared and used as map keys. The codec turns
// them into bytes.

/** BLAKE3-256 of domain-tagged bytes, 64 hex digits. */
export type Hash = string
/** An ed25519 public key, 64 hex digits. */
export type PublicKey = string
