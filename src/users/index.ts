/**
 * Serves users over WebSocket and HTTP. This folder authenticates them, queues their inputs until a ledger includes
 * them, and delivers their outputs. Start with user-server.ts and pending-inputs.ts. protocols/users.md and
 * protocols/http.md specify the wire formats.
 */

/**
 * Serves users over WebSockets. This part authenticates them, queues their inputs until a ledger takes them, and
 * delivers their outputs. protocols/users.md specifies the wire.
 */
export { followCertificate, readCertificate } from './certificate.js'
export { CloseCode } from './close-codes.js'
export { FAIR_SHARE, type FairShare } from './fair-share.js'
export { checkUserLimits, DEFAULT_USER_LIMITS, type PendingLimits, type UserLimits } from './limits.js'
export { PendingInputs } from './pending-inputs.js'
export { ListenError, type TlsFiles } from './port.js'
export { challengeOf, inputIdOf, NONCE_BYTES, verifyUserProof } from './proof.js'
export {
  type OrderedReads,
  READS_PER_USER,
  type ReadAnswer,
  ReadError,
  type ReadErrorCode,
  type Reads
} from './reads.js'
export type * from './types.js'
export type { ProtocolLink, ProtocolSession, UserNotice, UserProtocol } from './user-protocol.js'
export { UserServer } from './user-server.js'
export type { Call, CallService } from './websocket/calls.js'
export { createPrototypeProtocol, prototypeProtocol } from './websocket/protocol.js'
export { RequestCalls, type RequestTerms } from './websocket/request-calls.js'
export { TimeCalls } from './websocket/time-calls.js'
