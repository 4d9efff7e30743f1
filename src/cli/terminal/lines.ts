/**
 * Sends lines from a pipe or an interactive prompt to a contract, and prints its answers. `client`, `devnet` and `dev`
 * share it. An input is "settled" once the node has reported whether it was executed.
 */
import { createInterface } from 'node:readline'
import { decodeSavedText, NOT_UTF8, splitSavedLines } from '../../base/util/saved-text.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { HotPocketClient } from '../../client/node.ts'
import { CliError, EXIT, lostOutput } from '../errors.ts'
import { type Answer, type Signing, UserSession } from '../user/session.ts'
import { printable, printableLines } from './output.ts'
import { queueModeChanges } from './output-queue.ts'

/** The longest line that is read from a pipe. No node accepts a longer input. */
const MAX_LINE_BYTES = 64 * 1024 * 1024

/** An answer for scripts: outputs on stdout, notices on stderr. */
export function showPlain(answer: Answer): void {
  const text = process.stdout.isTTY === true ? printableLines(answer.text) : answer.text
  if (answer.kind === 'output') process.stdout.write(`${text}\n`)
  else process.stderr.write(`hp-p2p: ${printable(answer.text)}\n`)
}

/** Like `showPlain`, but a line's answer takes one line: if it has line ends, it becomes a JSON string. */
export function showOnOneLine(answer: Answer, isMatched = false): void {
  const [, mark = '', text = ''] = /^(error: )?(.*)$/s.exec(answer.text) ?? []
  showPlain(isMatched && /[\r\n]/.test(text) ? { ...answer, text: mark + JSON.stringify(text) } : answer)
}

/** An answer for a prompt, with notices in parentheses. */
export function formatAnswer({ kind, text }: Answer): string {
  return kind === 'output' ? printableLines(text) : `(${printable(text)})`
}

export type Line = [text: string, end: string]

/** UTF-16 has a mark, or a zero beside each Latin letter. Its lines cannot be told apart, since any letter may hold an LF byte. */
function isUtf16(bytes: Buffer): boolean {
  const start = bytes.toString('latin1', 0, 1024)
  return /^(\xff\xfe|\xfe\xff)|(\0[^\0]){2}|\r\0$/.test(start)
}

/** Reads a stream line by line, with backpressure. Yields an error for a line that is too long, or whose letters would change. */
async function* scanLines(input: NodeJS.ReadableStream): AsyncGenerator<Line | CliError> {
  let number = 0
  let parts: Buffer[] = []
  let size = 0
  const add = (part: Buffer): void => {
    size += part.length
    if (size <= MAX_LINE_BYTES) parts.push(part)
  }
  const takeText = (): string | CliError => {
    const [bytes, isTooLong] = [Buffer.concat(parts), size > MAX_LINE_BYTES]
    parts = []
    size = 0
    number++
    if (isTooLong) return new CliError(`line ${number} of the input is longer than ${MAX_LINE_BYTES} bytes`)
    const text = decodeSavedText(bytes)
    if (text !== null) return text
    const error = new CliError(`line ${number} of the input ${NOT_UTF8}`)
    if (isUtf16(bytes)) throw error
    return error
  }
  const toLine = (text: string | CliError, end: string): Line | CliError => {
    if (text instanceof CliError) return text
    return text.endsWith('\r') ? [text.slice(0, -1), `\r${end}`] : [text, end]
  }
  for await (const chunk of input) {
    let rest = Buffer.from(chunk)
    for (let end = rest.indexOf(10); end >= 0; end = rest.indexOf(10)) {
      add(rest.subarray(0, end))
      yield toLine(takeText(), '\n')
      rest = rest.subarray(end + 1)
    }
    add(rest)
  }
  if (size === 0) return
  const rest = takeText()
  if (number > 1 || rest instanceof CliError) return yield toLine(rest, '')
  // The input had no LF. A command would not take a CR for a line's end.
  const lines = splitSavedLines(rest)
  const last = lines.pop() as string
  for (const line of lines) yield [line, '\n']
  if (last !== '') yield [last, '']
}

/** Like `scanLines`, but throws at the first line that cannot be read. */
export async function* readLines(input: NodeJS.ReadableStream): AsyncGenerator<Line> {
  for await (const line of scanLines(input)) {
    if (line instanceof CliError) throw line
    yield line
  }
}

/** Sends every line of the stream and waits for the answers. Throws with the exit code unless all lines are done. */
export function sendLines(session: UserSession, input: NodeJS.ReadableStream, timeoutMs: number): Promise<void> {
  /** The lines before an unreadable rest still get their answers. */
  async function* scanOrSettle(): ReturnType<typeof scanLines> {
    try {
      yield* scanLines(input)
    } catch (error) {
      await session.waitUntilSettled(timeoutMs)
      throw error
    }
  }
  return runScript(session, async () => {
    await session.matchAnswers(timeoutMs, { isAligned: true })
    for await (const line of scanOrSettle()) {
      if (line instanceof CliError) session.refuseLine(line.message)
      else if (line[0] === '') session.skipLine()
      else {
        await session.waitForTurn(timeoutMs)
        session.sendLine(...line)
      }
    }
    await session.waitUntilSettled(timeoutMs)
  })
}

/** Like `sendLines`, but each input is settled before the next is sent. */
export function sendOneByOne(session: UserSession, texts: string[], timeoutMs: number): Promise<void> {
  return runScript(session, async () => {
    const isMatched = await session.matchAnswers(timeoutMs)
    // A library takes each line of an input for a message.
    for (const line of isMatched ? texts.flatMap((text) => text.split(/\r?\n/).filter(Boolean)) : texts) {
      session.sendLine(line)
      await session.waitUntilSettled(timeoutMs)
    }
  })
}

async function runScript(session: UserSession, send: () => Promise<void>): Promise<void> {
  // A script repeats its lines after exit code 1, so answers that cannot be printed must not give that code.
  lostOutput.exitCode = EXIT.inDoubt
  await send().then(
    () => session.conclude(),
    (error: unknown) => session.conclude(error)
  )
}

export interface Prompt {
  /** Writes above the line that is being typed. */
  show(text: string): void
  /** Resolves when the user leaves (Ctrl-C, Ctrl-D). */
  ended: Promise<void>
  close(): void
}

/** A prompt in the terminal; each line typed is handed to `onLine`. */
export function openPrompt(onLine: (line: string) => void): Prompt {
  queueModeChanges()
  const terminal = createInterface({ input: process.stdin, output: process.stdout, prompt: '> ' })
  let isOpen = true
  const ended = new Promise<void>((resolve) => {
    terminal.once('close', () => {
      isOpen = false
      resolve()
    })
  })
  // A message may arrive after the user has left. A closed prompt would then throw, or take the terminal again.
  const ask = (keepsCursor: boolean): void => {
    if (isOpen) terminal.prompt(keepsCursor)
  }
  terminal.on('line', (line) => {
    if (line !== '') onLine(line)
    ask(false)
  })
  terminal.on('SIGINT', () => terminal.close())
  // A closed terminal cannot be reset. The 'close' event still follows.
  terminal.on('error', () => {})
  ask(false)
  return {
    show: (text) => {
      process.stdout.write(`\r\x1b[K${text}\n`)
      ask(true)
    },
    ended,
    close: () => terminal.close()
  }
}

/** Sends each typed line to the contract, and shows the answers above the prompt. */
export function openInteractiveSession(
  client: HotPocketClient,
  lineEnd?: string,
  signing?: Signing
): { prompt: Prompt; session: UserSession } {
  const prompt = openPrompt((line) => {
    try {
      session.sendLine(line)
    } catch (error) {
      prompt.show(messageOf(error))
    }
  })
  const session = new UserSession(client, (answer) => prompt.show(formatAnswer(answer)), lineEnd, signing)
  return { prompt, session }
}
