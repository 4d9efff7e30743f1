import { Console } from 'node:console'
import { type Logger, pino } from 'pino'
import { printableJson } from '../base/util/printable-json.ts'
import type { LogLevel } from '../config/index.ts'

/**
 * The logger of a node that is started without one: JSON lines on standard output. Log lines quote peers and contracts,
 * so control characters are escaped.
 */
export function createDefaultLog(level: LogLevel): Logger {
  // A console survives a closed pipe. Unlike pino's own destination, it leaves no listener on the host's process.
  const out = new Console(process.stdout)
  return pino({ level, base: undefined }, { write: (line) => out.log(printableJson(line.trimEnd())) })
}
