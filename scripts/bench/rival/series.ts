/** What the benchmarks against CometBFT share: their options, the order of turns, and the report. */
import { spawnSync } from 'node:child_process'
import { appendFileSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { refuse } from '../../options.js'
import { type Figures, formatTable, type Labels, type Sample } from './table.js'
import { runTurn, type Turn } from './turn.js'

export function readList<T extends string>(
  option: string,
  text: string | undefined,
  known: readonly T[]
): T[] | undefined {
  return text
    ?.split(',')
    .map((word) => known.find((name) => name === word) ?? refuse(`--${option} takes ${known.join()}, not ${word}`))
}

export function readScale(text: string): number {
  const scale = Number(text)
  return scale > 0 && scale <= 1000 ? scale : refuse(`--scale ${text} is not a number above 0 and up to 1000`)
}

export function readCometVersion(binary: string): string {
  const { status, stdout } = spawnSync(binary, ['version'], { encoding: 'utf8' })
  if (status === 0) return stdout.trim()
  return refuse(`cannot run ${binary}. Install CometBFT with
  go install github.com/cometbft/cometbft/cmd/cometbft@v0.40.1
and give --cometbft "$(go env GOPATH)/bin/cometbft", or leave it out of --systems`)
}

export interface Series<Name extends string> {
  /** The systems. Ratios are to the last one. */
  names: Name[]
  sizes: number[]
  pairs: number
  scale: number
  labels: Labels
  /** Follows the machine's description in the report. */
  remarks: string
  /** A file that gets the figures of every turn, as lines of JSON. */
  save?: string | undefined
  turnOf(name: Name, size: number): Pick<Turn, 'system' | 'rows' | 'setupMs'>
}

function formatSample(sample: Sample): string {
  return JSON.stringify(sample, (_, value) => (typeof value === 'number' ? Number(value.toFixed(3)) : value))
}

/** Measures the systems in turns, and prints the table, also after an interruption. */
export async function runSeries<Name extends string>(series: Series<Name>): Promise<void> {
  const { names, sizes, pairs, scale, labels, remarks } = series
  // Node.js would parse these certificates at every start of a node, and no node here uses TLS.
  delete process.env.NODE_EXTRA_CA_CERTS
  const interruption = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interruption.abort(new Error('interrupted')))
  const samples: Sample[] = []
  if (series.save !== undefined) writeFileSync(series.save, '')

  const measure = async (name: Name, size: number): Promise<void> => {
    const interrupted = interruption.signal
    if (interrupted.aborted) return
    const report = (figures: Figures): void => {
      const sample = { system: name, nodes: size, ...figures }
      samples.push(sample)
      console.error(formatSample(sample))
      if (series.save !== undefined) appendFileSync(series.save, `${formatSample(sample)}\n`)
    }
    try {
      await runTurn({ ...series.turnOf(name, size), size, scale, interrupted, report })
    } catch (error) {
      console.error(`${name} with ${size} nodes failed: ${(error as Error).message}`)
      process.exitCode = 1
    }
  }

  for (const size of sizes) {
    for (let pair = 0; pair < pairs; pair++) for (const name of names) await measure(name, size)
  }
  const machine = `${cpus().length} cores (${cpus()[0]?.model}), Node.js ${process.version}${remarks}`
  console.log(`${machine}; --pairs ${pairs} --scale ${scale}\n\n${formatTable(samples, names, pairs, labels)}`)
}
