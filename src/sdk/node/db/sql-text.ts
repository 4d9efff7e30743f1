/** Reads SQL text as SQLite's tokenizer does, as far as it takes to find statements and their keywords. */

const LETTER = String.raw`[\w$\u0080-\uffff]`
const BLANK = String.raw`[ \t\n\v\f\r\ufeff]+|--[^\n]*|/\*[^]*?(?:\*/|$)`
const QUOTED = String.raw`(?:'[^']*'?)+|(?:"[^"]*"?)+|(?:\x60[^\x60]*\x60?)+|\[[^\]]*\]?`
/** The name of a parameter may end with anything in parentheses. */
const PARAMETER = String.raw`[$@:#](?:${LETTER}|::)+(?:\([^\s)]*\)?)?`
const TOKEN = new RegExp(`(${BLANK})|${QUOTED}|${PARAMETER}|${LETTER}+|[^]`, 'y')

export interface Token {
  /** In lower case, with its quotes. */
  text: string
  start: number
  end: number
}

/** Leaves out spaces and comments. */
export function* tokensOf(sql: string): Generator<Token> {
  for (let start = 0, end = 0; start < sql.length; start = end) {
    TOKEN.lastIndex = start
    const [text = '', blank] = TOKEN.exec(sql) ?? []
    end = start + text.length
    if (blank === undefined) yield { text: text.toLowerCase(), start, end }
  }
}

/** Describes a comment that goes on beyond where its author will have meant it to end, or returns null. */
export function findRunawayComment(sql: string): string | null {
  for (const [text] of sql.matchAll(new RegExp(TOKEN.source, 'g'))) {
    if (text.startsWith('/*') && !text.endsWith('*/')) return 'a /* that is never closed'
    if (text.startsWith('--') && /\r\s*\S/.test(text)) return 'a -- in a line that ends with CR alone: use LF or CRLF'
  }
  return null
}

export const unquote = (text: string): string => (/^['"`[]/.test(text) ? text.slice(1, -1) : text)

const TRIGGER = /^(explain (query plan )?)?create (temp |temporary )?trigger /

/** A semicolon ends a statement, except in a trigger, which ends with `; END;`. */
export function* statementsOf(script: string): Generator<string> {
  let start = 0
  let count = 0
  let head = ''
  let last = ''
  let beforeLast = ''
  for (const { text, end } of tokensOf(script)) {
    if (text === ';' && (!TRIGGER.test(head) || (last === 'end' && beforeLast === ';'))) {
      if (count > 0) yield script.slice(start, end)
      start = end
      count = 0
      head = ''
    } else if (++count <= 6) head += `${text} `
    beforeLast = last
    last = text
  }
  if (count > 0) yield script.slice(start)
}
