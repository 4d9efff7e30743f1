/** The table of the office. */
import { formatFigure, formatRatio, formatTable } from '../bank/report.ts'
import { compare, geometricMean } from '../bank/statistics.ts'
import type { Figures } from './scene.ts'

export const RIVAL = 'PocketBase'

/** The figures of one fresh start of all servers. */
export type Start = ({ server: string; pages: number } & Figures)[]

function formatLine(starts: readonly Start[], server: string, pages: number): string[] {
  const samplesOf = (name: string, among: readonly Start[]) =>
    among.flat().filter((sample) => sample.server === name && sample.pages === pages)
  const ownStarts = starts.filter((start) => samplesOf(server, [start]).length > 0)
  const [own, rival] = [samplesOf(server, ownStarts), samplesOf(RIVAL, ownStarts)]
  const column = (samples: Figures[], key: keyof Figures) => samples.map((sample) => sample[key])
  const time = (key: keyof Figures) => `${formatFigure(geometricMean(column(own, key)))} ms`
  const ratio = (key: keyof Figures) =>
    server === RIVAL || rival.length < own.length ? '' : formatRatio(compare(column(own, key), column(rival, key)))
  const errors = own.reduce((sum, sample) => sum + sample.errors, 0)
  const times = [time('medianMs'), ratio('medianMs'), time('p95Ms'), time('cpuMs'), ratio('cpuMs')]
  return [pages.toLocaleString('en-US'), server, String(own.length), ...times, String(errors)]
}

export function formatReport(starts: readonly Start[]): string {
  const rows = [...new Map(starts.flat().map((sample) => [`${sample.pages} ${sample.server}`, sample])).values()]
  rows.sort((a, b) => a.pages - b.pages || a.server.localeCompare(b.server))
  return formatTable(
    ['Pages', 'Server', 'Starts', 'Latency', 'Ratio', '95th percentile', 'CPU time per order', 'Ratio', 'Errors'],
    rows.map(({ server, pages }) => formatLine(starts, server, pages))
  )
}
