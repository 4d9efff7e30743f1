/**
 * Keeps what a command prints, for an error's text and for the log. Programs print their errors on either stream, and
 * mostly last, so the ends of both matter.
 */

/** The node takes 32 KiB for the note of an undone request, and JSON may spell a byte with six. */
const BYTES_MAX = { stderr: 4096, stdoutBeside: 1024 }
const GAP = Buffer.from('\n…\n')

/** The start and the end of standard error. */
export class ErrorStream {
  start = Buffer.alloc(0)
  #end = Buffer.alloc(0)
  #isWhole = true

  add(chunk: Buffer): void {
    this.#isWhole &&= this.start.length + chunk.length <= BYTES_MAX.stderr
    if (this.start.length < BYTES_MAX.stderr)
      this.start = Buffer.concat([this.start, chunk]).subarray(0, BYTES_MAX.stderr)
    this.#end = Buffer.concat([this.#end, chunk]).subarray(-BYTES_MAX.stderr / 2)
  }

  get excerpt(): Buffer {
    return this.#isWhole ? this.start : Buffer.concat([this.start.subarray(0, BYTES_MAX.stderr / 2), GAP, this.#end])
  }
}

/** Returns the words of a run that has failed: the end of its standard output, and then its errors. */
export function lastWordsOf({ stdout, errors }: { stdout: Buffer; errors: Buffer }): string {
  const room = Math.max(BYTES_MAX.stdoutBeside, BYTES_MAX.stderr - errors.length)
  const end = (stdout.length > room ? '…' : '') + stdout.subarray(-room).toString()
  return [end.trim(), errors.toString().trim()].filter(Boolean).join('\n')
}
