import { type Logger, pino } from 'pino'
import { parseJson } from '../util/json.ts'

/** The log of a command that opens a node's stores. It stays silent, except to say where a repair has put data. */
export function commandLog(): Logger {
  const write = (line: string): void => {
    const { msg, setAside } = parseJson(line) as { msg: string; setAside?: string }
    if (setAside !== undefined) process.stderr.write(`note: ${msg}\n`)
  }
  return pino({ level: 'warn' }, { write })
}
