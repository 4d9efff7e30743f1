/**
 * Encodes the groups of inputs that a ledger carries for a retry, and a validator's report of which request made an
 * execution fail. protocols/retries.md is the specification.
 */
import type { LedgerInput, PublicKey } from '../model/index.ts'
import { type RequestReport, type Retry, STOP_CAUSES, type Stop } from '../model/retry.ts'
import { bytesToHex, CodecError, checkCount, checkInteger, hexToBytes, KEY_BYTES, UINT32_MAX } from './canonical.ts'
import { RETRY_LIMITS } from './limits.ts'
import type { RequestReport as PbReport } from './pb/consensus.ts'
import type * as pb from './pb/ledger.ts'

function stopToPb({ index, cause }: Stop): pb.Stop {
  return { index: checkInteger(index, 0, UINT32_MAX, 'stop: index'), cause: STOP_CAUSES.indexOf(cause) + 1 }
}

function stopFromPb({ index, cause: number }: pb.Stop): Stop {
  const cause = STOP_CAUSES[number - 1]
  if (cause === undefined) throw new CodecError('out-of-range', `stop: cause ${number} is not known`)
  return { index, cause }
}

function proposerToPb(proposer: PublicKey | undefined): Uint8Array {
  return proposer === undefined ? new Uint8Array(0) : hexToBytes(proposer, KEY_BYTES, 'ledger body: proposer')
}

function proposerFromPb(key: Uint8Array): { proposer?: PublicKey } {
  return key.length === 0 ? {} : { proposer: bytesToHex(key, KEY_BYTES, 'ledger body: proposer') }
}

/** Encodes only how many inputs each group has. record.ts appends the inputs themselves to the ledger's own. */
export function retryToPb({ groups, turn, proposer }: Retry): pb.Retry {
  return {
    turn,
    proposer: proposerToPb(proposer),
    groups: groups.map(({ inputs, count, stops, untilMs, credit, proposer }) => ({
      size: inputs.length,
      count,
      stops: stops.map(stopToPb),
      untilMs,
      credit,
      proposer: proposerToPb(proposer)
    }))
  }
}

/** @param all the ledger's own inputs, and then those of its groups @throws CodecError */
export function retryFromPb(
  { groups, turn, proposer }: pb.Retry,
  all: LedgerInput[]
): { inputs: LedgerInput[]; retry: Retry } {
  checkInteger(groups.length, 1, RETRY_LIMITS.groups, 'ledger body: groups')
  let at = all.length - groups.reduce((sum, { size }) => sum + size, 0)
  checkInteger(at, 0, all.length, 'ledger body: inputs outside of groups')
  const inputs = all.slice(0, at)
  const opened = groups.map(({ size, count, stops, untilMs, credit, proposer }) => {
    checkInteger(count, 1, size, 'ledger body: inputs that a group runs')
    checkCount(stops.length, RETRY_LIMITS.stops + 1, 'ledger body: stops of a group')
    at += size
    const own = all.slice(at - size, at)
    return { inputs: own, count, stops: stops.map(stopFromPb), untilMs, credit, ...proposerFromPb(proposer) }
  })
  return { inputs, retry: { groups: opened, turn, ...proposerFromPb(proposer) } }
}

export function reportToPb({ fits, suspect }: RequestReport): PbReport {
  if (suspect === undefined) return { fits, user: new Uint8Array(0), index: 0, cause: 0 }
  return { fits, user: hexToBytes(suspect.user, KEY_BYTES, 'report: user'), ...stopToPb(suspect) }
}

/** @throws CodecError */
export function reportFromPb({ fits, user, index, cause }: PbReport): RequestReport {
  checkInteger(fits, 1, RETRY_LIMITS.requests, 'report: fits')
  if (user.length + index + cause === 0) return { fits }
  checkInteger(index, 0, RETRY_LIMITS.index, 'report: index')
  return { fits, suspect: { user: bytesToHex(user, KEY_BYTES, 'report: user'), ...stopFromPb({ index, cause }) } }
}
