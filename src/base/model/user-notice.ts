/** A JSON object that tells a user what became of their input or of a ledger. */
export interface UserNotice {
  /** What happened: `input_refused`, `ledger_void`, `execution_failed` or a later one. */
  notice: string
  [field: string]: string | number | boolean | null | string[]
}
