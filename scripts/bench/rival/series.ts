/** Options that the benchmarks against CometBFT share, and the order and the report of the turns of `rival`. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { cpus } from 'node:os'
import { join, resolve } from 'node:path'
import { refuse } from '../../options.ts'
import { type Figures, formatTable, type Sample } from './table.ts'
import { runTurn, type Turn } from './turn.ts'

export function readList<T extends string>(
  option: string,
  text: string | undefined,
  known: readonly T[]
): T[] | undefined {
  return text
    ?.split(',')
    .map((word) => known.find((name) => name === word) ?? refuse(`--${option} takes ${known.join()}, not ${word}`))
}

export function readScale(text: string, option = 'scale'): number {
  const scale = Number(text)
  return scale > 0 && scale <= 1000 ? scale : refuse(`--${option} ${text} is not a number above 0 and up to 1000`)
}

export function readBuild(option: string, dir: string | undefined): string {
  if (dir !== undefined && existsSync(join(dir, 'dist/cli/bin.cjs'))) return resolve(dir)
  return refuse(`--${option} must name a copy of hp-p2p in which npm run build has run`)
}

export function readCometVersion(binary: string): string {
  const { status, stdout } = spawnSync(binary, ['version'], { encoding: 'utf8' })
  if (status === 0) return stdout.trim()
  return refuse(`cannot run ${binary}. Install CometBFT with
  go install github.com/cometbft/cometbft/cmd/cometbft@v0.40.1
and give --cometbft "$(go env GOPATH)/bin/cometbft", or leave it out of --systems`)
}

export interface Series<Name extends string> {
  names: Name[]
  sizes: number[]
  pairs: number
  scale: number
  /** Follows the machine's description in the report. */
  remarks: string
  turnOf(name: Name, size: number): Pick<Turn, 'system' | 'rows'>
}

function formatSample(sample: Sample): string {
  return JSON.stringify(sample, (_, value) => (typeof value === 'number' ? Number(value.toFixed(3)) : value))
}

/** Sets the environment that the nodes inherit. @returns a signal that aborts on an interruption */
export function prepareProcess(): AbortSignal {
  // Node.js would parse these certificates at every start of a node, and no node here uses TLS.
  delete process.env.NODE_EXTRA_CA_CERTS
  const interruption = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.on(signal, () => interruption.abort(new Error('interrupted')))
  return interruption.signal
}

/** Measures the systems in turns, and prints the table, also after an interruption. */
export async function runSeries<Name extends string>(series: Series<Name>): Promise<void> {
  const { names, sizes, pairs, scale, remarks } = series
  const interrupted = prepareProcess()
  const samples: Sample[] = []

  const measure = async (name: Name, size: number): Promise<void> => {
    if (interrupted.aborted) return
    const report = (figures: Figures): void => {
      const sample = { system: name, nodes: size, ...figures }
      samples.push(sample)
      console.error(formatSample(sample))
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
  console.log(`${machine}; --pairs ${pairs} --scale ${scale}`)
  console.log(`\n${formatTable(samples, names, names.at(-1) as Name, pairs)}`)
}
