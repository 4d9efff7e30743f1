/**
 * The admin API, by which commands inspect and control a running node over a Unix socket. This folder has the
 * transport and the JSON types. src/operator implements the answers.
 */

export { adminExportState, adminPost, adminQuery, adminRequest, adminStreamFile, findStatus } from './client.js'
export * from './conditions.js'
export { AdminError, type AdminErrorCode, rethrowAsAdminError } from './errors.js'
export { answerProbe } from './health.js'
export * from './membership.js'
export * from './operations.js'
export { type AdminPosts, MAX_BAN_S, MAX_PINGS, MAX_SEQ } from './requests.js'
export * from './rollout.js'
export { parseLedgerRef } from './routes.js'
export { type AdminServer, type AdminServerOptions, createAdminServer } from './server.js'
export { adminSocketPath } from './socket-path.js'
export * from './types.js'
