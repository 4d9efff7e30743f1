/** The nodes execute a ledger at nearly the same time, so their lines are gathered for this long. */
const GATHER_MS = 350
const SEEN_LINES_MAX = 1000
const SEPARATOR = ' | '

/** Merges the lines that several nodes print alike, so that a difference between the nodes stands out. */
export class MergedOutput {
  private readonly show: (text: string) => void
  /** A broken contract prints its traceback for every idle ledger. While this is set, such repeats are hidden. */
  isFailing = false
  readonly #blocks = new Map<string, string[]>()
  readonly #seen = new Set<string>()
  #timer: NodeJS.Timeout | undefined

  constructor(show: (text: string) => void) {
    this.show = show
  }

  /** Takes a line of ContractOutput, which begins with its node. */
  take(line: string): void {
    const label = line.slice(0, line.indexOf(SEPARATOR))
    if (!this.#blocks.has(label)) this.#blocks.set(label, [])
    this.#blocks.get(label)?.push(line.slice(label.length + SEPARATOR.length))
    this.#timer ??= setTimeout(() => this.flush(), GATHER_MS)
  }

  /** A new program's lines are shown even if the old program printed the same. */
  forget(): void {
    this.flush()
    this.#seen.clear()
  }

  flush(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    const labelsByText = new Map<string, string[]>()
    for (const [label, lines] of this.#blocks) {
      if (this.isFailing && lines.every((line) => this.#seen.has(line))) continue
      const text = lines.join('\n')
      labelsByText.getOrInsert(text, []).push(label)
    }
    this.#blocks.clear()
    if (this.#seen.size > SEEN_LINES_MAX) this.#seen.clear()
    for (const [text, labels] of labelsByText) {
      const label = labels.sort().join().replaceAll(',node', ',')
      const lines = text.split('\n')
      for (const line of lines) this.#seen.add(line)
      this.show(lines.map((line) => label + SEPARATOR + line).join('\n'))
    }
  }
}
