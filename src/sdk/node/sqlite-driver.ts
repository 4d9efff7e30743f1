/** Opens `ledger.db` with better-sqlite3 or `node:sqlite`. */
import { createRequire } from 'node:module'
import type { Statement } from './api.ts'
import { fs, loadBuiltin } from './builtins.ts'
import { isThere } from './state-files.ts'
import { isInWalMode, readHeader } from './write-ahead-log.ts'

export const NAME = 'db.sqlite'
export const FILE = `state/${NAME}`

/** An optional member exists in only one of the drivers, or only in some versions. */
export interface Connection {
  exec(sql: string): unknown
  prepare(sql: string, ...options: unknown[]): DriverStatement
  function(name: string, compute: (...values: never[]) => string | bigint): unknown
  close(): unknown
  inTransaction?: boolean
  isTransaction?: boolean
  unsafeMode?(isOn: boolean): unknown
  enableDefensive?(isOn: boolean): unknown
}

export interface DriverStatement extends Statement<Record<string, unknown>> {
  iterate(...values: unknown[]): Iterator<unknown>
  reader?: boolean
  readonly?: boolean
  busy?: boolean
  expandedSQL?: string
}

type Driver = new (file: string | Buffer, options: object) => Connection

function tryLoading<T>(load: () => T): T | undefined {
  try {
    return load()
  } catch (error) {
    if (!/^(MODULE_NOT_FOUND|ERR_UNKNOWN_BUILTIN_MODULE)$/.test(String(Object(error).code))) throw error
    return undefined
  }
}

/** Node.js 22 and 24 warn that the module is experimental. Every start of a contract would repeat that in its log. */
function loadBuiltinDriver(): { DatabaseSync: Driver } {
  const { emitWarning } = process
  process.emitWarning = () => {}
  try {
    return loadBuiltin('node:sqlite') as unknown as { DatabaseSync: Driver }
  } finally {
    process.emitWarning = emitWarning
  }
}

/** The project's own package comes first, because it gives all nodes the same SQLite. */
export function connect(use: 'write' | 'read'): Connection {
  const isEmpty = use === 'read' && !isThere(FILE)
  // An immutable database opens in a read-only folder even in WAL mode.
  const immutable = `file:${FILE}?immutable=1`
  const Package = tryLoading(() => createRequire(process.argv[1] ?? '/')('better-sqlite3') as Driver)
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
  const builtin = tryLoading(loadBuiltinDriver)
  if (builtin === undefined) {
    throw new Error('ledger.db needs Node.js 22.15 or later, or the package better-sqlite3 (version 12 on Node.js 20)')
  }
  if (use === 'read') return new builtin.DatabaseSync(isEmpty ? ':memory:' : immutable, {})
  return new builtin.DatabaseSync(FILE, {})
}
