/** How the register's commands and answers are spelled for a contract, and for a web server under the http adapter. */
import type { Caller, Reply } from './callers.ts'
import type { Outcome } from './history.ts'

export interface Dialect {
  hasJobs: boolean
  spell(message: string, isRead: boolean): string
  understand(outcome: Outcome): Outcome
}

export const PLAIN: Dialect = { hasJobs: true, spell: (message) => message, understand: (outcome) => outcome }

/** The register's own statuses, and those of the table "Failed requests" of docs/reference/adapters.md. */
const KIND_OF_STATUS: Record<string, Outcome['kind']> = {
  // The adapter refuses a read that has written.
  405: 'refused',
  422: 'refused',
  500: 'refused',
  502: 'no effect',
  503: 'no effect',
  504: 'no effect'
}

export const WEB: Dialect = {
  hasJobs: false,
  spell: (message, isRead) =>
    isRead ? `GET /?${encodeURIComponent(message)}` : `POST / HTTP/1.1\ncontent-type: text/plain\n\n${message}`,
  understand(outcome) {
    const [, status = '', text] = /^HTTP (\d{3})\b.*?\r?\n\r?\n(.*)$/s.exec(outcome.text) ?? []
    // Any other status counts as an answer, so the model rejects it unless its body is the right one.
    const isResponse = text !== undefined && ['answered', 'refused'].includes(outcome.kind)
    if (isResponse && text.includes('the request may have had an effect')) return { kind: 'unknown', text }
    return isResponse ? { kind: KIND_OF_STATUS[status] ?? outcome.kind, text } : outcome
  }
}

export function speaking(dialect: Dialect, caller: Caller): Caller {
  const understand = (reply: Reply): Reply => ({ ...reply, outcome: dialect.understand(reply.outcome) })
  return {
    name: caller.name,
    mayRepeat: caller.mayRepeat,
    connection: () => caller.connection(),
    prepare(message, random) {
      const send = caller.prepare(dialect.spell(message, false), random)
      return () => send().then(understand)
    },
    read: (message) => caller.read(dialect.spell(message, true)).then(understand),
    move: (random) => caller.move(random),
    close: () => caller.close()
  }
}
