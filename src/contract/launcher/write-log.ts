/** The file through which the node names large files, and the launcher says where they were written. See protocol.h. */
import { fstatSync, ftruncateSync, writeSync } from 'node:fs'
import type { ContractLimits } from '../limits.js'
import { readWhole } from '../temp-files.js'
import type { WriteLog } from '../types.js'

const FILES_MAX = 16
const HEAD_WORDS = 2 + 2 * FILES_MAX
const RANGE_WORDS = 3
const WORD_BYTES = 8
const LAST_RANGE = -1
/** A stop takes some 10 µs, so the log uses about 1 % of the contract's time limit at most. */
const STOPS_PER_MS = 1

/** Returns false if the execution must do without a log. */
export function beginWriteLog(fd: number, { files }: WriteLog, limits: ContractLimits): boolean {
  if (files.length > FILES_MAX) return false
  const head = new BigUint64Array(HEAD_WORDS)
  const stopsMax = STOPS_PER_MS * Math.min(limits.execTimeoutMs, 1000 * limits.cpuSeconds)
  head.set([BigInt(stopsMax), BigInt(files.length), ...files.flatMap(({ dev, ino }) => [dev, ino])])
  try {
    ftruncateSync(fd)
    return writeSync(fd, head) === head.byteLength
  } catch {
    // The directory for temporary files is full.
    return false
  }
}

/** Hands the ranges to `log`, unless the launcher could not finish its record. */
export function finishWriteLog(fd: number, log: WriteLog): void {
  const { size } = fstatSync(fd)
  const count = (size / WORD_BYTES - HEAD_WORDS) / RANGE_WORDS
  if (!Number.isInteger(count)) return
  const { buffer, byteOffset } = readWhole(fd, size)
  const words = new BigInt64Array(buffer, byteOffset + HEAD_WORDS * WORD_BYTES, count * RANGE_WORDS)
  const ranges = Array.from({ length: count }, (_, index) => {
    const word = (offset: number) => Number(words[index * RANGE_WORDS + offset])
    return { file: word(0), start: word(1), end: word(2) }
  })
  const last = ranges.pop()
  if (last?.file === LAST_RANGE) log.report(last.start === 1 ? ranges : null, last.end)
}
