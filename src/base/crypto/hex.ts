/** Copying a hash is cheaper than making a Buffer around it. */
const scratch = Buffer.alloc(64)

/** Returns the bytes as lower-case hex, without an allocation of a Buffer for a hash, a key or a signature. */
export function toHex(bytes: Uint8Array): string {
  if (bytes.length > scratch.length) return Buffer.from(bytes).toString('hex')
  scratch.set(bytes)
  return scratch.toString('hex', 0, bytes.length)
}
