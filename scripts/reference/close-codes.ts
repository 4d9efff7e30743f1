import type { ConfigKey } from '../../src/config/keys.ts'
import { DEFAULT_USER_LIMITS, type UserLimits } from '../../src/config/user-limits.ts'
import { CloseCode } from '../../src/users/server/close-codes.ts'
import { readPropertyDocs, requireDoc } from './exports.ts'
import { table } from './markdown.ts'

/** For each limit, the key of hp.cfg that sets it, and the code that closes a connection which exceeds it. */
const LIMITS: Record<keyof UserLimits, { key?: ConfigKey; code?: CloseCode }> = {
  messageBytes: { key: 'pubmaxsize', code: CloseCode.messageTooBig },
  messagesPerMinute: { key: 'pubmaxcpm' },
  connections: { key: 'pubmaxconns', code: CloseCode.tooManyConnections },
  connectionsPerAddress: { key: 'pubmaxaddrconns', code: CloseCode.tooManyFromAddress },
  connectionsPerSecond: { key: 'pubmaxconnrate', code: CloseCode.tooManyNew },
  addressConnectionsPerSecond: { key: 'pubmaxaddrconnrate', code: CloseCode.tooManyNew },
  connectionsPerUser: { key: 'pubmaxuserconns', code: CloseCode.tooManyOfUser },
  pendingHandshakes: { key: 'pubmaxhandshakes', code: CloseCode.tooManyHandshakes },
  handshakeMs: { code: CloseCode.handshakeTimeout },
  bufferedBytes: { key: 'pubmaxbuffer', code: CloseCode.slowReader },
  totalBufferedBytes: { key: 'pubmaxallbuffers', code: CloseCode.outOfMemory },
  pingMs: { code: CloseCode.noAnswer },
  closeMs: {}
}

export function describeCloseCodes(): string {
  const keysOf = (code: number) =>
    Object.values(LIMITS)
      .flatMap((limit) => (limit.key && limit.code === code ? `\`${limit.key}\`` : []))
      .join(', ')
  const codeDocs = readPropertyDocs('users/server/close-codes.ts', 'CloseCode')
  const codes = Object.entries(CloseCode).map(([name, code]) => [
    String(code),
    requireDoc(codeDocs, name),
    keysOf(code)
  ])
  return `# Close codes

A node closes a user's WebSocket with one of these codes, and gives the reason in words. The *challenge* and the *helo* are the messages of [a login](users.md#messages).

${table(['Code', 'Meaning', 'Setting'], codes)}

A closing handshake that takes over ${DEFAULT_USER_LIMITS.closeMs / 1000} s ends with the code 1006.
`
}
