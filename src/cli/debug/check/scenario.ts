/** The synthetic ledgers that `hp-p2p check` executes, built from the developer's sample inputs. */
import { encodeFrame } from '../../../base/codec/frames.ts'
import { blake3, blake3Hex, createKeyPair, type KeyPair } from '../../../base/crypto/index.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import type { Execution } from '../../../contract/index.ts'

/** A Go map of two entries has the same order in three of four comparisons, so one round could miss it. */
export const ROUNDS = 4
/** A map of this many users is unlikely to keep its order by chance. */
const CROWD = 9
/** Each user of the crowd sends at most this many of the inputs. */
export const CROWD_INPUTS_MAX = 8
export const LEDGER_MS = 1000

/** Only a stored ledger brings its own `unl` and `config`. */
export interface Step extends Omit<Execution, 'unl' | 'config'>, Partial<Pick<Execution, 'unl' | 'config'>> {
  /** What the ledger holds, in words. */
  about: string
  /** Changes the state before the ledger runs. */
  prepare?: (stateDir: string) => void
  /** A web server gets the requests with the cookies of a visit's second user. */
  isSecondUser?: boolean
  /** The index of the input that is alone in this ledger. */
  input?: number
  /** It repeats inputs only to compare the results, so the report does not say which of them were refused. */
  isRepeat?: boolean
  /** The developer has not written its inputs, so they may fail as long as they fail alike. */
  isMadeUp?: boolean
}

/** Keys are fixed, so that a check is reproducible. */
export const keysOf = (name: string): KeyPair => createKeyPair(blake3(Buffer.from(`hp-p2p check ${name}`)))

/** The id of the request for the input with this index. */
export const idOf = (index: number): string => `check-${index}`
export const toRequest = (payload: Uint8Array, index: number): Uint8Array =>
  encodeFrame({ id: idOf(index), kind: 'request', payload })

const CROWD_KEYS = Array.from({ length: CROWD }, (_, index) => keysOf(`user ${index}`).publicKey).sort()

/** An input that the developer has given no user comes from a made-up one. */
export const senderOf = (senders: readonly PublicKey[] | undefined, index: number): PublicKey =>
  senders?.[index] ?? (CROWD_KEYS[0] as PublicKey)

/** Plans a ledger in which many users send the first inputs. An input that is null is left out. */
export function planCrowd(
  inputs: readonly (Uint8Array | null)[],
  senders: readonly PublicKey[] = []
): Pick<Step, 'about' | 'users'> {
  const repeated = inputs.slice(0, CROWD_INPUTS_MAX)
  const named = [...new Set(senders.slice(0, repeated.length))]
  const users = [
    ...named.map((key) => ({ key, inputs: repeated.filter((_, index) => senders[index] === key) })),
    ...CROWD_KEYS.filter((key) => !named.includes(key)).map((key) => ({ key, inputs: repeated }))
  ]
    .slice(0, CROWD)
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .map(({ key, inputs }) => ({ key, inputs: inputs.filter((input) => input !== null) }))
  return { about: `${CROWD} users at once`, users }
}

/**
 * Plans the ledgers of a check: each input alone, then many users in one ledger, then an idle ledger.
 *
 * @param senders the user of each input; by default a made-up one
 */
export function planScenario(inputs: readonly Uint8Array[], senders: readonly PublicKey[] = []): Step[] {
  // A resident program restarts at some full minutes, which would hide what it remembers.
  const startMs = Math.floor(Date.now() / 60_000) * 60_000
  return [
    ...inputs.map((input, index) => ({
      about: `input ${index + 1}`,
      users: [{ key: senderOf(senders, index), inputs: [input] }]
    })),
    planCrowd(inputs, senders),
    { about: 'no input', users: [{ key: senderOf(senders, 0), inputs: [] }] }
  ].map((step, index) => ({ ...step, ...numberLedger(index + 1), timeMs: startMs + index * LEDGER_MS }))
}

/** Plans a ledger without inputs at `timeMs`, or right after `last` if that time has passed. */
export function idleStepAfter(last: Step, timeMs: number): Step {
  const users = last.users.map(({ key }) => ({ key, inputs: [] }))
  return { about: 'no input', users, ...numberLedger(last.seq + 1), timeMs: Math.max(timeMs, last.timeMs + LEDGER_MS) }
}

/** @param variant gives the ledger another secret, and so an adapted program other random bytes */
export function numberLedger(seq: number, variant = ''): Pick<Step, 'seq' | 'lcl' | 'secret' | 'allJobs' | 'isYoung'> {
  return {
    seq,
    allJobs: 1,
    isYoung: true,
    lcl: blake3Hex(Buffer.from(`ledger ${seq}${variant}`)),
    secret: blake3Hex(Buffer.from(`secret ${seq}${variant}`))
  }
}
