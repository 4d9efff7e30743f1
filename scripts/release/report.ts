/** What the release check prints at its end. Times are reported, and never judged. */
import prettyMs from 'pretty-ms'
import { formatCost } from './costs.ts'
import type { Result } from './runner.ts'

const COSTLIEST = 25

export const formatSeconds = (seconds: number): string => prettyMs(1000 * Math.round(seconds))

export function describe({ status, why, duration, commit, seed }: Result): string {
  return `${status}${why && ` (${why})`} after ${formatSeconds(duration)}, on ${commit} with seed ${seed}`
}

export function tabulateCosts(results: [name: string, Result][]): string {
  const sorted = results.toSorted(([, a], [, b]) => b.cpu - a.cpu)
  const sumOf = (field: 'cpu' | 'duration') => results.reduce((sum, [, result]) => sum + result[field], 0)
  return [
    'The steps that cost most: their CPU time and their duration, in seconds',
    ...sorted.slice(0, COSTLIEST).map((row) => formatCost(...row)),
    formatCost(`all ${results.length} that have a result`, { cpu: sumOf('cpu'), duration: sumOf('duration') })
  ].join('\n')
}

/** Shows the machine's speed. It uses nothing of the product, and must stay as it is, or runs cannot be compared. */
export function timeFixedWork(): string {
  const [startMs, startCpu] = [performance.now(), process.threadCpuUsage()]
  for (let round = 0; round < 10; round++) {
    const texts = Array.from({ length: 200_000 }, (_, at) => String((at * 7919) % 200_003))
    JSON.parse(JSON.stringify(texts.sort()))
  }
  const { user, system } = process.threadCpuUsage(startCpu)
  const [cpuMs, ms] = [(user + system) / 1000, performance.now() - startMs].map(Math.round)
  return `The fixed work (sorting 200,000 strings ten times) took ${ms} ms, and ${cpuMs} ms of CPU time.`
}
