/**
 * Notices the edits of a migration that its checksum and its fingerprint miss. Those drop spaces and punctuation even
 * within a string, and must stay as they are, because states hold them and earlier programs read them.
 *
 * So a further file has a checksum of each step's tokens. It only grows: a step is an edit if the file has lines for its
 * place, and none of them is the step's. protocols/key-value.md has the format.
 */
import { fs, loadBuiltin } from './builtins.ts'
import { tokensOf } from './db/sql-text.ts'
import { readIfThere } from './state-files.ts'
import { listTokensOfFunction } from './step-outline.ts'

const TOKENS_FILE = 'state/migrations.tokens'

function sumOfTokens(tokens: string[]): string {
  const text = tokens.join('\0').replaceAll('\r\n', '\n')
  return loadBuiltin('node:crypto').createHash('sha256').update(text).digest('hex').slice(0, 16)
}

export const sumTokensOfSql = (sql: string): string =>
  sumOfTokens(Array.from(tokensOf(sql), ({ start, end }) => sql.slice(start, end)))

export const sumTokensOfFunction = (source: string): string => sumOfTokens(listTokensOfFunction(source))

/**
 * Returns the places of the edited steps, and records all others.
 *
 * @param known how many steps have a checksum. A later one is new, or a step has just accepted its edit.
 */
export function checkTokens(sums: string[], known: number): number[] {
  const stored = readIfThere(TOKENS_FILE) ?? ''
  const lines = new Set(stored.split('\n'))
  const places = new Set(lines.values().map((line) => Number.parseInt(line, 10) - 1))
  const edited: number[] = []
  let added = ''
  for (const [at, sum] of sums.entries()) {
    if (lines.has(`${at + 1} ${sum}`)) continue
    if (at < known && places.has(at)) edited.push(at)
    else added += `${at + 1} ${sum}\n`
  }
  if (added !== '') fs.writeFileSync(TOKENS_FILE, stored + added, 'latin1')
  return edited
}
