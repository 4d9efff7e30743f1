/** Returns the width of the terminal, or null if stdout is no terminal. */
export function terminalWidth(): number | null {
  return process.stdout.isTTY === true && process.stdout.columns > 0 ? process.stdout.columns : null
}

/** Wraps a text between words. An overlong word stays whole, so that it can be copied, unless `breaksWords` is set. */
export function wrapText(text: string, width: number, breaksWords = false): string[] {
  const lines: string[] = []
  let line = ''
  for (let word of text.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > width) {
      lines.push(line)
      line = ''
    }
    for (; breaksWords && word.length > width; word = word.slice(width)) lines.push(word.slice(0, width))
    line = line === '' ? word : `${line} ${word}`
  }
  return line === '' && lines.length > 0 ? lines : [...lines, line]
}
