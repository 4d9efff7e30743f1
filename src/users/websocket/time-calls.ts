/**
 * The WebSocket call that returns the current time, signed by a quorum of validators. A client whose clock is behind
 * needs it to sign requests that have not already expired, without trusting one node. See protocols/outcomes.md,
 * "Proving the time".
 */
import type { TimeProof } from '../../base/model/no-effect-proof.ts'
import type { Call, CallService } from './calls.ts'

export class TimeCalls implements CallService {
  private readonly prove: () => Promise<TimeProof | null>
  readonly kind = 3
  readonly name = 'time'

  /** @param prove gives null if too few validators have signed, and never rejects */
  constructor(prove: () => Promise<TimeProof | null>) {
    this.prove = prove
  }

  serve(call: Call): void {
    void this.prove().then((proof) => {
      if (call.signal.aborted) return
      if (proof === null) call.refuse('unproven', "too few validators have confirmed this node's time")
      else call.answer(Buffer.from(JSON.stringify(proof)))
    })
  }
}
