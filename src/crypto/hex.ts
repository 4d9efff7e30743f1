/** Copying a hash is cheaper than making a Buffer around it. */
const scratch = Buffer.alloc(64)

export function toHex(bytes: Uint8Array): string {
  if (bytes.length > scratch.length) return Buffer.from(bytes).toString('hex')
  scratch.set(bytes)
  return scratch.toString('hex', 0, bytes.length)
}
