import wrapAnsi from 'wrap-ansi'

/** Returns the width of the terminal, or null if stdout is no terminal. */
export function terminalWidth(): number | null {
  return process.stdout.isTTY === true && process.stdout.columns > 0 ? process.stdout.columns : null
}

/** Wraps a text between words. An overlong word stays whole, so that it can be copied, unless `breaksWords` is set. */
export function wrapText(text: string, width: number, breaksWords = false): string[] {
  return wrapAnsi(text, width, { hard: breaksWords }).split('\n')
}
