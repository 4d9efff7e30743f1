declare module 'snappyjs' {
  /** @throws Error if the data is malformed, or expands to more than `bytesMax` */
  export function uncompress(compressed: Uint8Array, bytesMax?: number): Uint8Array
}
