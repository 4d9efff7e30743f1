/**
 * The WebSocket call that tells whether the contract answers frames. A client that sends lines needs frames to match
 * each line with its answer, and must not send them to a contract without a library. See protocols/users.md, "Calls".
 */
import { FORM_CALL } from '../../base/codec/frames.ts'
import type { Call, CallService } from './calls.ts'

export class FormCalls implements CallService {
  private readonly findForm: () => Promise<{ frames: boolean; lineEnds: boolean }>
  readonly kind = FORM_CALL
  readonly name = 'form'

  constructor(findForm: () => Promise<{ frames: boolean; lineEnds: boolean }>) {
    this.findForm = findForm
  }

  serve(call: Call): void {
    this.findForm().then(
      (form) => call.answer(Buffer.from(JSON.stringify(form))),
      () => call.refuse('unavailable', 'this node cannot tell just now whether the contract uses a library')
    )
  }
}
