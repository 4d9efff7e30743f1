/** Writes the index beside one log of a contract, by which an operator finds the lines of a request. */
import { fstatSync, writeSync } from 'node:fs'
import { checksumOf, formatPiece, timesNameOf } from '../base/logs/log-times.ts'
import type { ContractLimits } from './limits.ts'
import { LogFile } from './log-files.ts'
import type { Execution } from './types.ts'

export class LogTimes {
  /** What is written belongs to this ledger. Reads set none, and so get no index. */
  ledger: Pick<Execution, 'seq' | 'lcl'> | null = null
  readonly #file: LogFile

  constructor(dir: string, logName: string, { logBytes, logFiles }: ContractLimits) {
    this.#file = new LogFile(dir, timesNameOf(logName), logBytes, logFiles)
  }

  /** Notes that `bytes` were just appended to the log with the descriptor `log`. Throws a system error. */
  note(log: number, bytes: Uint8Array): void {
    if (this.ledger === null) return
    const { seq, lcl: hash } = this.ledger
    const place = { offset: fstatSync(log).size - bytes.length, bytes: bytes.length, checksum: checksumOf(bytes) }
    writeSync(this.#file.open(), formatPiece({ timeMs: Date.now(), seq, hash, ...place }))
  }

  close(): void {
    this.ledger = null
    this.#file.close()
  }
}
