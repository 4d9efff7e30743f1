/** Reads the logs of a node and of its contract. */
export { type LogEntry, parseLogFields, parseLogLine, toLogEntry } from './entry.ts'
export { expireLogs } from './expire.ts'
export { LOG_FILES, LogReader, type LogSource, readLastLines } from './reader.ts'
export { LedgerLogs, readTimedTail } from './timed.ts'
