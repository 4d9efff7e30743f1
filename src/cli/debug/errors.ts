/** A check or a replay cannot be carried out. The message says why, and what to do. */
export class AuditError extends Error {
  override readonly name = 'AuditError'
}
