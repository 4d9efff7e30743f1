const LABELS = {
  nextP50Ms: 'next input at once, p50, ms',
  nextP99Ms: 'next input at once, p99, ms',
  pausedP50Ms: '250 ms after the last answer, p50, ms',
  firstP50Ms: 'the first 10 s after a start, at once, p50, ms',
  inputsPerS: 'inputs/s, 50 users',
  halfP50Ms: 'latency at half of that rate, p50, ms',
  halfP99Ms: 'latency at half of that rate, p99, ms',
  steadyP50Ms: 'latency at 2,000 inputs/s, p50, ms',
  steadyP99Ms: 'latency at 2,000 inputs/s, p99, ms',
  cpuMs: 'CPU of all nodes for one input, ms',
  idlePercent: 'one idle node, % of a core',
  idleMib: 'one idle node, MiB',
  restartS: 'a killed node signs again, s',
  readyS: 'network ready, s'
}

export type Figures = Partial<Record<keyof typeof LABELS, number>>

export interface Sample extends Figures {
  system: string
  nodes: number
}

function median(values: number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = (sorted.length - 1) / 2
  return ((sorted[Math.floor(middle)] ?? Number.NaN) + (sorted[Math.ceil(middle)] ?? Number.NaN)) / 2
}

/** A median of fewer turns than `pairs` says so. */
function formatMedian(values: number[], pairs: number): string {
  if (values.length === 0) return 'failed'
  const text = median(values).toLocaleString('en-US', { maximumSignificantDigits: 3 })
  return values.length < pairs ? `${text}, in ${values.length} of ${pairs} turns` : text
}

/** A Markdown table. Each cell has the ratio of a system's median to that of `base`, and the median itself. */
export function formatTable(
  samples: readonly Sample[],
  systems: readonly string[],
  base: string,
  pairs: number
): string {
  const head = ['Nodes', `Ratio to ${base} (figure)`, ...systems]
  const rows = [head, head.map(() => '---')]
  for (const size of new Set(samples.map(({ nodes }) => nodes))) {
    for (const [figure, label] of Object.entries(LABELS) as [keyof Figures, string][]) {
      const valuesOf = (name: string): number[] =>
        samples
          .filter(({ system, nodes }) => system === name && nodes === size)
          .flatMap((sample) => sample[figure] ?? [])
      const columns = systems.map(valuesOf)
      if (columns.flat().length === 0) continue
      const cells = columns.map((values) => {
        const ratio = median(values) / median(valuesOf(base))
        const text = formatMedian(values, pairs)
        return Number.isFinite(ratio) ? `${ratio.toFixed(2)} (${text})` : text
      })
      rows.push([String(size), label, ...cells])
    }
  }
  return rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}
