/** Decodes a text file as editors and shells save it: those of Windows write a byte order mark, or UTF-16. */
export function decodeSavedText(bytes: Uint8Array, options: { fatal?: boolean } = {}): string {
  const isBigEndian = bytes[0] === 0xfe && bytes[1] === 0xff
  const isUtf16 = isBigEndian || (bytes[0] === 0xff && bytes[1] === 0xfe)
  if (!isUtf16) return new TextDecoder('utf-8', options).decode(bytes)
  // Node.js knows the big-endian form only if it was built with all of ICU.
  const even = bytes.subarray(0, bytes.length & ~1)
  return new TextDecoder('utf-16le', options).decode(
    isBigEndian ? Uint8Array.from(even, (_, at) => even[at ^ 1] as number) : even
  )
}
