import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'

/** In seconds. */
export interface Cost {
  cpu: number
  duration: number
}

/** A usual file of the long tier. */
const UNKNOWN: Cost = { cpu: 60, duration: 75 }

/** How many cores a step keeps busy on average. */
export const loadOf = ({ cpu, duration }: Cost): number => cpu / duration

export const formatCost = (name: string, { cpu, duration }: Cost): string =>
  `${cpu.toFixed(1).padStart(7)} ${duration.toFixed(1).padStart(7)}  ${name}`

function readTable(path: string): [string, Cost][] {
  const text = existsSync(path) ? readFileSync(path, 'utf8') : ''
  const rows = [...text.matchAll(/^ *(\d+\.\d) +(\d+\.\d) +(\S+)$/gm)]
  return rows.map(([, cpu, duration, name = '']) => [name, { cpu: Number(cpu), duration: Number(duration) }])
}

/** What each step costs: as this machine has measured it, or else as the committed table says. */
export class Costs {
  readonly #path: string
  readonly #known: Map<string, Cost>

  constructor(committed: string, measured: string) {
    this.#path = measured
    this.#known = new Map([...readTable(committed), ...readTable(measured)])
  }

  of(name: string): Cost {
    return this.#known.get(name) ?? UNKNOWN
  }

  /**
   * A step that had to wait for a core looks lighter than it is, and so each run would put more beside it.
   * Therefore its load never falls: the duration that is kept is the one that it would have had at its highest load.
   */
  record(name: string, { cpu, duration }: Cost): void {
    const before = this.#known.get(name)
    const unhindered = before === undefined || before.cpu === 0 ? duration : cpu / loadOf(before)
    this.#known.set(name, { cpu, duration: Math.max(0.1, Math.min(duration, unhindered)) })
    const rows = [...this.#known].sort(([a], [b]) => a.localeCompare(b)).map((row) => `${formatCost(...row)}\n`)
    writeFileSync(`${this.#path}.new`, `# CPU time and duration in seconds\n${rows.join('')}`)
    renameSync(`${this.#path}.new`, this.#path)
  }
}
