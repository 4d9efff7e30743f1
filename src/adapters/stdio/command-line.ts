/**
 * The option `"input": "arguments"`: turns a message into a command's arguments and its standard input. The first line is
 * split by the quoting rules of a POSIX shell, or is a JSON array. Nothing is expanded, and no shell parses the result.
 */
import { isUtf8 } from 'node:buffer'
import { Refusal } from '../../sdk/node/api.ts'

/** Every kernel must take what passes, or the start would fail on some nodes only. Linux takes 128 KiB for one argument. */
export const LINE_BYTES_MAX = 120 * 1024
export const ARGUMENTS_MAX = 8192

/** The patterns work on bytes, read as Latin-1, because standard input may be binary. */
const BOM = /^\xef\xbb\xbf/
const TOKEN = /(\r?\n|\r?$)|([ \t]+)|\\\r?\n|'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|([^'"\\])/sy
const ESCAPE_IN_QUOTES = /\\(?:\r?\n|([$`"\\]))/g
const JSON_START = /^[ \t]*\[[ \t\r\n]*["\]]/
const JSON_LINE = /^(?:[^"\]]|"(?:[^"\\]|\\.)*")*\][ \t\r]*(?:\n|$)/
const EMPTY_LINES = /^(?:[ \t]*\r?\n)+/
const TOO_LONG = `a command line may have ${LINE_BYTES_MAX} bytes and ${ARGUMENTS_MAX} arguments: send long data after the first line, as standard input`
const BAD_JSON =
  'a command line that begins with [" must be a JSON array of strings, such as ["add", "7"], and standard input begins on the next line'

export interface CommandLine {
  args: string[]
  input: Buffer
  /** Set if the first line is empty, and more follows. That may be a command line that was pasted too low. */
  followsEmptyLine?: true
}

/** The arguments and the length of their line, or what is wrong with it. */
type Split = { args: string[]; length: number } | string

const decode = (bytes: string): string => Buffer.from(bytes, 'latin1').toString()

function splitWords(text: string): Split {
  const args: string[] = []
  let word: string | null = null
  TOKEN.lastIndex = 0
  for (let token = TOKEN.exec(text); token !== null; token = TOKEN.exec(text)) {
    const [, end, blank, single, double, escaped, plain] = token
    const part = single ?? double?.replace(ESCAPE_IN_QUOTES, '$1') ?? escaped ?? plain
    if (part !== undefined) word = (word ?? '') + part
    if (word !== null && (end ?? blank) !== undefined) {
      args.push(decode(word))
      word = null
    }
    if (end !== undefined) return { args, length: TOKEN.lastIndex }
  }
  return 'the command line ends within quotes, or with a backslash: close the quote, or put a backslash before that character'
}

function splitJson(text: string): Split {
  const line = JSON_LINE.exec(text)?.[0] ?? ''
  try {
    const args: unknown[] = JSON.parse(decode(line))
    return args.every((each) => typeof each === 'string') ? { args, length: line.length } : BAD_JSON
  } catch {
    return BAD_JSON
  }
}

/**
 * @param subcommands the arguments must begin with the words of one of these
 * @throws Refusal
 */
export function parseCommandLine(message: Buffer, subcommands?: readonly string[]): CommandLine {
  const head = message.toString('latin1', 0, LINE_BYTES_MAX + 1).replace(BOM, '   ')
  // Elsewhere an empty line stands for no arguments, and a user's data must not become a command line.
  const text = subcommands ? head.replace(EMPTY_LINES, (lines) => ' '.repeat(lines.length)) : head
  const split = JSON_START.test(text) ? splitJson(text) : splitWords(text)
  if (typeof split === 'string') throw new Refusal(text.length > LINE_BYTES_MAX ? `${split}. Also, ${TOO_LONG}` : split)
  const { args, length } = split
  if (length > LINE_BYTES_MAX || args.length > ARGUMENTS_MAX) throw new Refusal(TOO_LONG)
  if (!isUtf8(message.subarray(0, length)) || args.some((each) => /[\0\p{Cs}]/u.test(each)))
    throw new Refusal(
      'arguments must be UTF-8 text without NUL: send other data after the first line, as standard input'
    )
  const isGiven = (subcommand: string) => subcommand.split(' ').every((word, at) => args[at] === word)
  if (subcommands?.some(isGiven) === false)
    throw new Refusal(`the command line must begin with one of these subcommands: ${subcommands.join(', ')}`)
  const input = message.subarray(length)
  return { args, input, ...(EMPTY_LINES.test(text) && input.length > 0 && { followsEmptyLine: true }) }
}
