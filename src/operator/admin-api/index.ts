/**
 * The admin API, by which commands inspect and control a running node over a Unix socket. This folder has the
 * transport and the JSON types. src/operator implements the answers.
 */

export { adminExportState, adminPost, adminQuery, adminRequest, adminStreamFile, findStatus } from './client.ts'
export * from './conditions.ts'
export { AdminError, type AdminErrorCode, rethrowAsAdminError } from './errors.ts'
export { answerProbe } from './health.ts'
export * from './membership.ts'
export * from './operations.ts'
export { type AdminPosts, MAX_BAN_S, MAX_PINGS, MAX_SEQ } from './requests.ts'
export * from './rollout.ts'
export { parseLedgerRef } from './routes.ts'
export { type AdminServer, type AdminServerOptions, createAdminServer } from './server.ts'
export { adminSocketPath } from './socket-path.ts'
export * from './types.ts'
