/** The synthetic ledgers that `hp-p2p check` executes, built from the developer's sample inputs. */
import type { Execution } from '../../contract/index.js'
import { blake3, blake3Hex, createKeyPair, type KeyPair } from '../../crypto/index.js'

/** A map of this many users is unlikely to keep its order by chance. */
const CROWD = 9
/** Each user of the crowd sends at most this many of the inputs. */
const CROWD_INPUTS_MAX = 8
const LEDGER_MS = 1000

export interface Step extends Omit<Execution, 'unl' | 'config'> {
  /** What the ledger holds, in words. */
  about: string
}

/** Keys are fixed, so that a check is reproducible. */
export const keysOf = (name: string): KeyPair => createKeyPair(blake3(Buffer.from(`hp-p2p check ${name}`)))

/** Plans the ledgers of a check: each input alone, then many users in one ledger, then an idle ledger. */
export function planScenario(inputs: readonly Uint8Array[]): Step[] {
  const keys = Array.from({ length: CROWD }, (_, index) => keysOf(`user ${index}`).publicKey).sort()
  // A resident program restarts at some full minutes, which would hide what it remembers.
  const startMs = Math.floor(Date.now() / 60_000) * 60_000
  const usersOf = (count: number, sent: Uint8Array[]) => keys.slice(0, count).map((key) => ({ key, inputs: sent }))
  return [
    ...inputs.map((input, index) => ({ about: `input ${index + 1}`, users: usersOf(1, [input]) })),
    { about: `${CROWD} users at once`, users: usersOf(CROWD, inputs.slice(0, CROWD_INPUTS_MAX)) },
    { about: 'no input', users: usersOf(1, []) }
  ].map((step, index) => ({ ...step, ...numberLedger(index + 1), timeMs: startMs + index * LEDGER_MS }))
}

/** @param variant gives the ledger another secret, and so an adapted program other random bytes */
export function numberLedger(seq: number, variant = ''): Pick<Step, 'seq' | 'lcl' | 'secret'> {
  return {
    seq,
    lcl: blake3Hex(Buffer.from(`ledger ${seq}${variant}`)),
    secret: blake3Hex(Buffer.from(`secret ${seq}${variant}`))
  }
}
