import { Console } from 'node:console'
import { type Logger, pino } from 'pino'
import { printableJson } from '../base/printable-json.js'
import type { LogLevel } from '../config/index.js'

/** JSON lines on standard output. They quote peers and contracts, so their control characters are escaped. */
export function createDefaultLog(level: LogLevel): Logger {
  // A console survives a closed pipe. Unlike pino's own destination, it leaves no listener on the host's process.
  const out = new Console(process.stdout)
  return pino({ level, base: undefined }, { write: (line) => out.log(printableJson(line.trimEnd())) })
}
