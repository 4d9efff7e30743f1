/**
 * Describes a function's text apart from the names that a bundler may change.
 *
 * Where two modules use one name, esbuild makes `DAY2` of `DAY`, and Rollup `DAY$1`. A minifier gives names of one or two
 * letters. Such an ending, or short name, may as well be the author's, as in `upgrade2` and `upgrade3`. So it is not
 * dropped, but kept beside the rest of the text. Strings and the names of properties are never renamed.
 *
 * The result is agreed state, so it uses no table of Unicode. Text that is misread only makes a renaming look like an edit.
 */

export interface StepOutline {
  /** The text without layout, comments and endings. */
  text: string
  /** The ending of each use of a name, which is mostly empty. */
  endings: string[]
}

const STEP_TOKEN = /\/\/.*|\/\*[\s\S]*?\*\/|(["'])(?:\\[\s\S]|[^\\])*?\1|[\w$\u0080-\uffff]+|\.\.\.|[\s\S]/y
const STEP_TEMPLATE = /(?:\\[\s\S]|[^\\])*?(?:`|\$\{|$)/y
const STEP_PATTERN = /\/(?:\\.|\[(?:\\.|[^\\\]\n])*\]|[^\\/[\n])+\//y
const BEFORE_STEP_PATTERN = /^(?:[(,=:[!&|?{;>]|return|)$/
const STEP_NAME = /^(?!(?:if|in|do|of)$)[A-Za-z_$\u0080-\uffff]/
const BUNDLERS_ENDING = /\$?\d[$\d]*$/
/** A line break after one of these ends the statement. */
const STEP_JUMP = /^(?:return|break|continue|yield)$/
/** No more names than this are tried with and without their ending. */
const RENAMED_NAMES_MAX = 6

const isStepJump = (tokens: string[], at: number): boolean => STEP_JUMP.test(tokens[at] ?? '') && tokens[at - 1] !== '.'

/** @param marksEnds adds the semicolon that a line break after `return` stands for */
function tokenizeStep(source: string, marksEnds: boolean): string[] {
  const tokens: string[] = []
  /** For each open brace, whether a template goes on after it. */
  const braces: boolean[] = []
  const match = (pattern: RegExp, at: number): string | undefined => {
    pattern.lastIndex = at
    return pattern.exec(source)?.[0]
  }
  for (let at = 0; at < source.length;) {
    let token = match(STEP_TOKEN, at) as string
    const isLayout = /^(?:[ \t\r\n]|\/[/*])/.test(token)
    if (token === '{') braces.push(false)
    else if (token === '/' && BEFORE_STEP_PATTERN.test(tokens.at(-1) ?? '')) token = match(STEP_PATTERN, at) ?? token
    else if (token === '`' || (token === '}' && braces.pop())) {
      token += match(STEP_TEMPLATE, at + 1) ?? ''
      if (token.endsWith('${')) braces.push(true)
    }
    at += token.length
    if (!isLayout) tokens.push(token)
    else if (marksEnds && /[\r\n]/.test(token) && isStepJump(tokens, tokens.length - 1)) tokens.push(';')
  }
  return tokens
}

/** Yields each token, and whether it is a name that a bundler may change. `{ DAY: DAY2 }` counts as `{ DAY2 }`. */
function* readStep(source: string, marksEnds = false): Generator<[token: string, isName: boolean]> {
  const tokens = tokenizeStep(source, marksEnds)
  for (let at = 0; at < tokens.length; at++) {
    const [token, before, value = ''] = [tokens[at] as string, tokens[at - 1], tokens[at + 2]]
    const isKey = (before === '{' || before === ',') && tokens[at + 1] === ':'
    const isShorthand = isKey && value.startsWith(token) && /^[$\d]*$/.test(value.slice(token.length))
    if (isShorthand && /^[,}=]$/.test(tokens[at + 3] ?? '')) at++
    else yield [token, STEP_NAME.test(token) && !isKey && before !== '.']
  }
}

/** What neither a bundler nor a minifier changes of a name. */
function lastingPartOf(name: string): string {
  const stem = name.replace(BUNDLERS_ENDING, '')
  return stem.length > 2 ? stem : ''
}

/** Returns the places of the semicolons without which the code would mean something else. No formatter changes those. */
function findNeededSemicolons(tokens: string[]): Set<number> {
  const needed = new Set<number>()
  // The `while (…)` that ends a `do` has no body, and its semicolon is optional.
  const head = tokens.includes('do') ? /^(?:if|for)$/ : /^(?:if|for|while)$/
  const open: number[] = []
  let bodyAt = -1
  for (const [at, token] of tokens.entries()) {
    if (token === '(' || token === '{') open.push(at)
    else if (token === ')' || token === '}') {
      const start = open.pop() ?? 0
      if (token === ')' && head.test(tokens[start - 1] ?? '') && tokens[start - 2] !== '.') bodyAt = at + 1
    } else if (token === 'else' && tokens[at - 1] !== '.') bodyAt = at + 1
    else if (token === ';') {
      let next = at + 1
      while (tokens[next] === ';') next++
      const isInLoopHead = tokens[open.at(-1) ?? -1] === '('
      const endsJump = isStepJump(tokens, at - 1) && tokens[next] !== '}'
      const partsExpressions = /^[([`]/.test(tokens[next] ?? '') && !/^[{};:]$/.test(tokens[at - 1] ?? '')
      if (at === bodyAt || isInLoopHead || endsJump || partsExpressions) needed.add(at)
    }
  }
  return needed
}

/** Leaves out what a formatter changes: optional semicolons, trailing commas, the kind of quotes, and those around a key. */
export function listTokensOfFunction(source: string): string[] {
  const tokens = [...readStep(source, true)]
  const semicolons = findNeededSemicolons(tokens.map(([token]) => token))
  return tokens.flatMap(([token, isName], at) => {
    const [before = '', after = ''] = [tokens[at - 1]?.[0], tokens[at + 1]?.[0]]
    if (token === ';' && !semicolons.has(at)) return []
    if (token === ',' && /^[)\]}]$/.test(after)) return []
    if (isName) return lastingPartOf(token)
    if (!/^["']/.test(token)) return token
    const isKey = /^[{,]$/.test(before) && after === ':'
    return (isKey ? '' : '"') + token.slice(1, -1)
  })
}

export function outlineStep(source: string): StepOutline {
  const outline: StepOutline = { text: '', endings: [] }
  for (const [token, isName] of readStep(source)) {
    const kept = isName ? lastingPartOf(token) : token
    if (isName) outline.endings.push(encodeURIComponent(token.slice(kept.length)))
    outline.text += isName ? `${kept}\0` : kept
  }
  return outline
}

/** Returns the texts that a function may have had before a bundler added endings, for a step that has only a checksum. */
export function listEarlierTexts(source: string): string[] {
  const renamed = [...readStep(source)].filter(([token, isName]) => isName && /\d$/.test(token))
  let texts = [source]
  for (const name of [...new Set(renamed.map(([token]) => token))].slice(0, RENAMED_NAMES_MAX)) {
    const stem = name.replace(/(?:\$\d+|\d)$/, '')
    const [from, to] = [name, stem].map((each) => each.replaceAll('$', '\\$'))
    const uses = new RegExp(`(?<![\\w$])(?:${to}: )?${from}(?![\\w$])`, 'g')
    texts = texts.flatMap((text) => [text, text.replace(uses, () => stem)])
  }
  return texts
}
