/** Splits the SQL of a definition, so that two can be compared apart from their layout. */
import { fold } from './sql-names.ts'

export interface Token {
  /** Without the quotes and case of a name or keyword. */
  word: string
  /** Its place in the text. */
  at: number
  end: number
}

const TOKEN =
  /--[^\n]*|\/\*.*?(?:\*\/|$)|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|[\w$\u0080-\uffff]+|[<>=!|]+|\S/gs

/**
 * Drops comments. SQLite takes a word after DEFAULT, and a quoted word that names nothing, for a string, so these stay
 * as they are.
 *
 * @param isName gets a folded word
 */
export function tokenize(sql: string, isName: (word: string) => boolean): Token[] {
  const tokens: Token[] = []
  for (const { 0: text, index: at } of sql.matchAll(TOKEN)) {
    if (/^(--|\/\*)/.test(text)) continue
    const isQuoted = /^["`[]/.test(text)
    const name = fold(isQuoted ? text.slice(1, -1).replaceAll('""', '"') : text)
    const isDefault =
      tokens.at(-1)?.word === 'default' && !/^(null|true|false|current_(time|date|timestamp))$/i.test(text)
    const isString = text.startsWith("'") || isDefault || (text.startsWith('"') && !isName(name))
    tokens.push({ word: isString ? text : name, at, end: at + text.length })
  }
  return tokens
}

/** Returns the columns and constraints of a CREATE TABLE, and then its options, such as STRICT. */
export function splitClauses(tokens: Token[]): Token[][] {
  const clauses: Token[][] = [[]]
  let depth = 1
  for (const token of tokens.slice(tokens.findIndex(({ word }) => word === '(') + 1)) {
    // A quoted name may be any sign.
    const sign = token.end - token.at === 1 ? token.word : ''
    depth += Number(sign === '(') - Number(sign === ')')
    if ((sign === ',' && depth <= 1) || (sign === ')' && depth === 0)) clauses.push([])
    else clauses.at(-1)?.push(token)
  }
  return clauses.filter((clause) => clause.length > 0)
}

export const textOf = (sql: string, tokens: Token[]): string => sql.slice(tokens[0]?.at, tokens.at(-1)?.end)
