import { InvalidArgumentError, Option } from 'commander'
import type { Hash } from '../consensus/types.js'

export interface RecoveryOption {
  recovery?: Hash[]
}

/** Collects the hashes of a repeatable option. */
export function collectRecovery(text: string, previous: Hash[] = []): Hash[] {
  if (!/^[0-9a-fA-F]{64}$/.test(text)) {
    throw new InvalidArgumentError('It must be 64 hex digits, as `hp-p2p recover` prints them.')
  }
  return [...new Set([...previous, text.toLowerCase()])]
}

export function recoveryOption(): Option {
  const description = 'accept this recovery, which replaced the validators without a quorum; repeatable'
  return new Option('--recovery <hash>', description).argParser(collectRecovery)
}
