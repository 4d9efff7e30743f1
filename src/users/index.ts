/**
 * Serves users over WebSocket and HTTP. This folder authenticates them, reads their inputs, and delivers their
 * outputs. Start with user-server.ts. protocols/users.md and protocols/http.md specify the wire formats.
 */

export { DEFAULT_USER_LIMITS, type UserLimits } from '../config/user-limits.ts'
export { READS_PER_USER, type ReadAnswer, ReadError, type Reads } from './reads/types.ts'
export { followCertificate, readCertificate } from './server/certificate.ts'
export { CloseCode } from './server/close-codes.ts'
export type * from './server/types.ts'
export type { UserNotice } from './server/user-protocol.ts'
export type { CallService } from './websocket/calls.ts'
export { createPrototypeProtocol } from './websocket/protocol.ts'
export { RequestCalls, type RequestTerms } from './websocket/request-calls.ts'
export { TimeCalls } from './websocket/time-calls.ts'
