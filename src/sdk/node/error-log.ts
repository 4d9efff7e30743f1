/** Heads each error in the contract's log with what an operator needs to match it with a user's report. */

/** This much of a message is quoted. */
const QUOTED_BYTES = 80

/** Names a request or a read. The quote is printable ASCII, so that a user cannot forge a line of the log. */
export function describeRequest(user: string, id: string | null, payload: string | null, isRead: boolean): string {
  const escaped = (byte: string): string => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`
  const quote = (payload ?? '').slice(0, QUOTED_BYTES).replace(/[^ -~]/g, escaped)
  const kind = isRead ? 'read' : id === null || id === '-' ? 'request' : `request ${id}`
  return `${kind} '${quote}${(payload ?? '').length > QUOTED_BYTES ? '...' : ''}' of user ${user}`
}

export function logError(error: unknown, what: string, ledgerHash: string): void {
  console.error(`${new Date().toISOString()} ${what} failed in ledger ${ledgerHash}:`)
  // A node of release 0.12 takes the log's last line for the library's report, so that must not be a user's text.
  console.error(typeof error === 'string' ? `${error}\n` : error)
}
