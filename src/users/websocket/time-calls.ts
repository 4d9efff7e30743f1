/** The call that proves the time to a client whose clock is behind. See protocols/outcomes.md, "Proving the time". */
import type { TimeProof } from '../../model/no-effect-proof.js'
import type { Call, CallService } from './calls.js'

export class TimeCalls implements CallService {
  readonly kind = 3
  readonly name = 'time'

  /** @param prove gives null if too few validators have signed, and never rejects */
  constructor(private readonly prove: () => Promise<TimeProof | null>) {}

  serve(call: Call): void {
    void this.prove().then((proof) => {
      if (call.signal.aborted) return
      if (proof === null) call.refuse('unproven', "too few validators have confirmed this node's time")
      else call.answer(Buffer.from(JSON.stringify(proof)))
    })
  }
}
