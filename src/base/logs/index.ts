/** Reads the logs of a node and of its contract. */
export { type LogEntry, parseLogFields, parseLogLine, toLogEntry } from './entry.js'
export { expireLogs } from './expire.js'
export { LOG_FILES, LogReader, type LogSource, readLastLines } from './reader.js'
export { LedgerLogs, readTimedTail } from './timed.js'
