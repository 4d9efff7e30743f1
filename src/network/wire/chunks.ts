/** Helpers for the bytes on libp2p's streams, which arrive either as one array or as a list of arrays. */

import type { Uint8ArrayList } from 'uint8arraylist'

/** Bytes as libp2p's streams pass them on. */
export type Chunk = Uint8Array | Uint8ArrayList

/** Copies only a list of several arrays. */
export function flatten(chunk: Chunk): Uint8Array {
  return chunk instanceof Uint8Array ? chunk : chunk.subarray()
}

/** For a short `end`, this loop is quicker than a call into native code. */
export function endsWith(chunk: Chunk, end: Uint8Array): boolean {
  if (chunk.length < end.length) return false
  const bytes = chunk instanceof Uint8Array ? chunk : chunk.subarray(-end.length)
  for (let back = 1; back <= end.length; back++) if (bytes[bytes.length - back] !== end[end.length - back]) return false
  return true
}

export function encodeVarint(value: number): number[] {
  const bytes: number[] = []
  let rest = value
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80)
  bytes.push(rest)
  return bytes
}
