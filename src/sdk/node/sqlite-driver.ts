/** Opens `ledger.db` with better-sqlite3 or `node:sqlite`. */
import { createRequire } from 'node:module'
import type { Statement } from './api.ts'
import { fs, loadBuiltin } from './builtins.ts'
import { isThere } from './state-files.ts'
import { isInWalMode, readHeader } from './write-ahead-log.ts'

export const NAME = 'db.sqlite'
export const FILE = `state/${NAME}`

/** An optional member exists in only one of the drivers. */
export interface Connection {
  exec(sql: string): unknown
  prepare(sql: string, ...options: unknown[]): DriverStatement
  function(name: string, options: object, compute: (...values: never[]) => string | bigint): unknown
  close(): unknown
  inTransaction?: boolean
  isTransaction?: boolean
  readonly limits?: object
  unsafeMode?(isOn: boolean): unknown
  enableDefensive?(isOn: boolean): unknown
}

export interface DriverStatement extends Pick<Statement<Record<string, unknown>>, 'run' | 'get' | 'all'> {
  iterate(...values: unknown[]): Iterator<unknown>
  reader?: boolean
  readonly?: boolean
  busy?: boolean
  expandedSQL?: string
}

type Driver = new (file: string | Buffer, options: object) => Connection

function loadPackage(): Driver | undefined {
  try {
    return createRequire(process.argv[1] ?? '/')('better-sqlite3') as Driver
  } catch (error) {
    if (Object(error).code !== 'MODULE_NOT_FOUND') throw error
    return undefined
  }
}

/** The project's own package comes first, because it gives all nodes the same SQLite. */
export function connect(use: 'write' | 'read'): Connection {
  const isEmpty = use === 'read' && !isThere(FILE)
  // An immutable database opens in a read-only folder even in WAL mode.
  const immutable = `file:${FILE}?immutable=1`
  const Package = loadPackage()
  if (Package !== undefined) {
    if (isEmpty) return new Package(':memory:', {})
    if (use !== 'read' || !isInWalMode(readHeader(FILE))) return new Package(FILE, { readonly: use !== 'write' })
    // The package takes a URI only if it is told so before its first use. A copy in memory opens in any case.
    process.env.SQLITE_USE_URI ??= '1'
    try {
      return new Package(immutable, { readonly: true })
    } catch {
      return new Package(fs.readFileSync(FILE).fill(1, 18, 20), { readonly: true })
    }
  }
  const { DatabaseSync } = loadBuiltin('node:sqlite')
  if (use === 'read') return new DatabaseSync(isEmpty ? ':memory:' : immutable)
  return new DatabaseSync(FILE)
}
