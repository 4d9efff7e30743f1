/**
 * Serves users over WebSocket and HTTP. This folder authenticates them, reads their inputs, and delivers their
 * outputs. Start with user-server.ts. protocols/users.md and protocols/http.md specify the wire formats.
 */

export { DEFAULT_USER_LIMITS, type UserLimits } from '../config/user-limits.js'
export { READS_PER_USER, type ReadAnswer, ReadError, type Reads } from './reads/types.js'
export { followCertificate, readCertificate } from './server/certificate.js'
export { CloseCode } from './server/close-codes.js'
export type * from './server/types.js'
export type { UserNotice } from './server/user-protocol.js'
export type { CallService } from './websocket/calls.js'
export { createPrototypeProtocol } from './websocket/protocol.js'
export { RequestCalls, type RequestTerms } from './websocket/request-calls.js'
export { TimeCalls } from './websocket/time-calls.js'
