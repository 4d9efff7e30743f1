/**
 * Classifies an SQL statement before SQLite runs it. All requests of a ledger share one connection and one transaction,
 * so no statement may end that transaction or affect a later request.
 *
 * The resulting `Plan` is unrelated to a query plan. It is one of:
 *
 * - `Control`: BEGIN, COMMIT and the like, which the session emulates with savepoints.
 * - `Setting`: a pragma that changes how statements behave, which the session applies.
 * - `Ordinary`: anything that SQLite runs, perhaps rewritten. For example, `INSERT OR ROLLBACK` becomes `OR ABORT`.
 */
import { statementsOf, type Token, tokensOf, unquote } from './sql-text.ts'
import { checkSqlText } from './values.ts'

/** A statement that SQLite runs. */
export interface Ordinary {
  kind: 'query' | 'write' | 'define' | 'attach'
  sql: string
  /** It leaves something in the connection that a rollback does not remove. */
  makesDirty?: boolean
  /** It defines a rule that rolls back the transaction. */
  definesRollback?: boolean
  /** It defines a table with AUTOINCREMENT. */
  definesSequence?: boolean
  /** It had the clause `OR ROLLBACK`, which `sql` has lost. */
  orRollback?: boolean
  /** It is `PRAGMA optimize`. */
  optimizes?: boolean
  /** It is a plain query or change, which compiling does not perform. */
  isPlain?: boolean
  /** It is known to leave only its compiled form in the connection. After any other, the connection is not kept. */
  isRoutine?: boolean
  /** A table or function in it that would show what the connection has done before. */
  looksBack?: string | undefined
}

/** The library runs these itself. */
export type Control = { kind: 'begin' | 'commit' | 'rollback' | 'savepoint' | 'release' | 'rollback to'; name: string }
export type Setting = { kind: 'setting'; sql: string; name: string; isOn: boolean }
export type Plan = Ordinary | Control | Setting

export const isOrdinary = (plan: Plan): plan is Ordinary => !('name' in plan)

/** A function of the library, which gives the `total_changes()` of earlier requests. */
export const EARLIER_CHANGES = 'hp_earlier_changes'

const setOf = (words: string): Set<string> => new Set(words.split(/\s+/))
const QUERY_PRAGMAS = setOf(`foreign_key_check foreign_key_list index_info index_list index_xinfo integrity_check
  quick_check table_info table_list table_xinfo`)
const WRITE_PRAGMAS = setOf('application_id incremental_vacuum optimize user_version')
/** These change what statements do. All others concern the file, the log or memory, and stay as the library has set them. */
const SETTING_PRAGMAS = setOf(`analysis_limit auto_vacuum automatic_index case_sensitive_like count_changes
  defer_foreign_keys foreign_keys full_column_names ignore_check_constraints legacy_alter_table query_only
  read_uncommitted recursive_triggers reverse_unordered_selects short_column_names trusted_schema writable_schema`)

const PLAIN = /^\s*(?:(select)|insert|update|delete|replace)\s/i
/** These change the connection even in a query. SQLite registers the table of a pragma at its first use. */
const NOT_ROUTINE = /pragma_|fts3_tokenizer|hp_counters/i
const MAKES_DIRTY = /fts3_tokenizer|hp_counters/i
const LOOKS_BACK = /\b(?:sqlite_stmt|pragma_optimize|pragma_data_version|total_changes|hp_earlier_changes)\b/i
const NOT_PLAIN = new RegExp(`rollback|${NOT_ROUTINE.source}|${LOOKS_BACK.source}`, 'i')
/** A definition is routine only as long as it changes nothing, which the session checks. */
const ROUTINE =
  /^(?:(?:explain query plan )?(?:select|values|with|insert|replace|update|delete)|create (?:\w+ ){1,2}if not exists)\b/
const CONTROL_WORDS = setOf('begin commit end rollback savepoint release')
/** Matches a statement in which each name is `?`. */
const CONTROL =
  /^(?:(?:(begin)(?: deferred| immediate| exclusive)?|(commit|end)|(rollback))(?: transaction(?: \?)?)?|(savepoint) \?|(release)(?: savepoint)? \?|(rollback)(?: transaction(?: \?)?)? to(?: savepoint)? \?)$/
const CONTROL_KINDS = ['begin', 'commit', 'rollback', 'savepoint', 'release', 'rollback to'] as const

/** So many statements of the contract are kept, of at most this length: their plans here, and compiled in a connection. */
export const KEPT_LIMITS = { statements: 256, length: 2000 }
const keptPlans = new Map<string, Plan>()

const SEVERAL_STATEMENTS = 'The supplied SQL string contains more than one statement'

/** `node:sqlite` would compile the first statement, and drop the others. */
function planOfOne(sql: string): Plan {
  if (sql.includes(';') && !statementsOf(sql).drop(1).next().done) throw new RangeError(SEVERAL_STATEMENTS)
  return planOf(sql)
}

/** A plan follows from the text alone, so it holds for any schema and connection. Callers must not change it. */
export function keptPlanOf(sql: string): Plan {
  if (sql.length > KEPT_LIMITS.length) return planOfOne(sql)
  let plan = keptPlans.get(sql)
  if (plan === undefined) {
    plan = planOfOne(sql)
    if (keptPlans.size === KEPT_LIMITS.statements) keptPlans.clear()
    keptPlans.set(sql, plan)
  }
  return plan
}

export function planOf(sql: string): Plan {
  checkSqlText(sql)
  const plain = PLAIN.exec(sql)
  if (plain !== null && !NOT_PLAIN.test(sql))
    return { kind: plain[1] === undefined ? 'write' : 'query', sql, isPlain: true, isRoutine: true }
  const tokens = [...tokensOf(sql)]
  const all = tokens.map(({ text }) => text)
  const words = all.slice(
    all.findIndex((word) => word !== ';'),
    all.findLastIndex((word) => word !== ';') + 1
  )
  const [verb = ''] = words
  if (verb === 'explain' && words[words[1] === 'query' ? 3 : 1] === 'pragma') {
    throw new Error('ledger.db cannot explain a pragma, because SQLite would also apply it')
  }
  if (verb !== 'pragma' && !CONTROL_WORDS.has(verb)) {
    const plan = planOrdinary(sql, tokens, words)
    plan.isRoutine = ROUTINE.test(words.slice(0, 6).join(' ')) && !NOT_ROUTINE.test(sql)
    plan.makesDirty ||= MAKES_DIRTY.test(sql)
    if (LOOKS_BACK.test(sql)) plan.looksBack = findLookBack(words, plan.kind === 'define')
    return plan
  }
  if (words.includes(';')) throw new RangeError(SEVERAL_STATEMENTS)
  return verb === 'pragma' ? planPragma(sql, words) : planControl(sql, words)
}

/** A definition is searched whole, because the arguments of a virtual table hold names inside of text. */
function findLookBack(words: string[], isDefinition: boolean): string | undefined {
  let hasTables = false
  for (const [at, word] of words.entries()) {
    hasTables ||= word === 'from' || word === 'in'
    const name = LOOKS_BACK.exec(word)?.[0]
    if (name === undefined) continue
    const isFunction = name.endsWith('_changes')
    const isCall = words[at + 1] === '(' && /^([)*]|all|distinct)$/.test(words[at + 2] ?? '')
    // SQLite takes text for a name where only a name can stand.
    const isName = !word.startsWith("'") || (hasTables && /^(from|join|in|[.,(])$/.test(words[at - 1] ?? ''))
    const isRewritten = !isDefinition && word === 'total_changes' && words[at + 2] === ')'
    if (isFunction ? isCall && !isRewritten : isDefinition || (isName && unquote(word) === name)) return name
  }
  return undefined
}

function planControl(sql: string, words: string[]): Control {
  const shape = words.map((word, index) => {
    const isLastName = index === words.length - 1 && /^(savepoint|release|to)$/.test(words[index - 1] ?? '')
    const isKeyword =
      index === 0 || (!isLastName && /^(deferred|immediate|exclusive|transaction|to|savepoint)$/.test(word))
    return !isKeyword && /^[a-z_'"`[\u0080-\uffff]/.test(word) ? '?' : word.replace('?', '!')
  })
  const kind = CONTROL_KINDS[CONTROL.exec(shape.join(' '))?.slice(1).findIndex(Boolean) ?? -1]
  if (kind === undefined) throw new SyntaxError(`syntax error in: ${sql}`)
  return { kind, name: unquote(words.at(-1) ?? '') }
}

function planPragma(sql: string, words: string[]): Ordinary | Setting {
  const at = words[2] === '.' ? 3 : 1
  const [name = '', , value] = words.slice(at).map(unquote)
  const query = (text: string): Ordinary => ({ kind: 'query', sql: text, isRoutine: true })
  if (name === 'wal_checkpoint') return query('SELECT 0 AS busy, -1 AS log, -1 AS checkpointed')
  // SQLite's own number tells how long the connection has been open.
  if (name === 'data_version') return query('SELECT 1 AS data_version')
  if (WRITE_PRAGMAS.has(name)) {
    if (value === undefined && /^(application_id|user_version)$/.test(name)) return query(sql)
    const optimizes = name === 'optimize'
    // The temporary database has these numbers too.
    return { kind: 'write', sql, makesDirty: optimizes || (at === 3 && unquote(words[1] ?? '') !== 'main'), optimizes }
  }
  if (value === undefined || QUERY_PRAGMAS.has(name)) return query(sql)
  if (SETTING_PRAGMAS.has(name))
    return { kind: 'setting', sql, name, isOn: /^(on|yes|true|\+|0*[1-9]\d*)$/.test(value) }
  return query(`PRAGMA ${words.slice(1, at + 1).join('')}`)
}

const isChange = (word: string): boolean => /^(into|update|delete)$/.test(word)

function planOrdinary(sql: string, tokens: Token[], words: string[]): Ordinary {
  const [verb = ''] = words
  if (verb === 'create' || verb === 'alter' || verb === 'drop') {
    const isRule = (word: string, at: number) => word === 'rollback' && /^(conflict|or|\()$/.test(words[at - 1] ?? '')
    return {
      kind: 'define',
      sql,
      definesRollback: words.some(isRule),
      definesSequence: words.includes('autoincrement')
    }
  }
  if (verb === 'attach') return { kind: 'attach', sql, makesDirty: true }
  const isQuery = /^(select|values|explain)$/.test(verb) || (verb === 'with' && !words.some(isChange))
  const plan: Ordinary = { kind: isQuery ? 'query' : 'write', sql: '', makesDirty: verb === 'analyze' }
  let copied = 0
  const textAt = (index: number): string => tokens[index]?.text ?? ';'
  const replace = (first: number, last: number, text: string): void => {
    plan.sql += sql.slice(copied, tokens[first]?.start) + text
    copied = tokens[last]?.end ?? sql.length
  }
  for (const [at, { text }] of tokens.entries()) {
    if (text === 'total_changes' && textAt(at + 1) === '(' && textAt(at + 2) === ')') {
      const isColumn = /^(select [,;]|, ;|(select|,) from)$/.test(`${textAt(at - 1)} ${textAt(at + 3)}`)
      const own = `(total_changes() - ${EARLIER_CHANGES}())`
      replace(at, at + 2, isColumn ? `${own} AS "total_changes()"` : own)
    }
    if (text === 'rollback' && textAt(at - 1) === 'or' && /^(insert|update)$/.test(textAt(at - 2))) {
      plan.orRollback = true
      replace(at, at, 'ABORT')
    }
  }
  plan.sql += sql.slice(copied)
  return plan
}
