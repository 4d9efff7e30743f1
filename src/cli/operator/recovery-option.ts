/**
 * The option `--recovery`. A recovery is a ledger that replaced the validators without a quorum's signatures, so a
 * command trusts it only if the user names its hash.
 */
import { InvalidArgumentError, Option } from 'commander'
import type { Hash } from '../../base/model/index.ts'
import { readHex32 } from '../terminal/pasted.ts'

export interface RecoveryOption {
  recovery?: Hash[]
}

const NUMBER = /^\d{1,15}:/

/** Collects the hashes of a repeatable option. It takes `SEQ:HASH` too, so that one published value suits all commands. */
export function collectRecovery(text: string, previous: Hash[] = []): Hash[] {
  const hash = readHex32(text.trim().replace(NUMBER, ''))
  if (hash === null) {
    throw new InvalidArgumentError('It must be 64 hex digits, as `hp-p2p recover` prints them.')
  }
  return [...new Set([...previous, hash])]
}

/** Collects recoveries as the client library takes them: `HASH`, or `SEQ:HASH` with the number of the recovery's ledger. */
export function collectNumberedRecovery(text: string, previous: string[] = []): string[] {
  const seq = NUMBER.exec(text.trim())?.[0] ?? ''
  return [...new Set([...previous, seq + collectRecovery(text)[0]])]
}

export function recoveryOption(): Option {
  const description = 'accept this recovery, which replaced the validators without a quorum; repeatable'
  return new Option('--recovery <hash>', description).argParser(collectRecovery)
}
