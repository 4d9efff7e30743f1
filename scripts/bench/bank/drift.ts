/**
 * `npm run bench drift` shows whether CometBFT's bank gets slower within a run, and in which of its processes. It goes by
 * CPU time for one transfer, which depends little on what else the machine does.
 */
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseOptions, readCount, refuse } from '../../options.ts'
import { startCpuClock, usageOf } from '../processes.ts'
import { prepareProcess } from '../rival/series.ts'
import { Cache } from './cache.ts'
import { createCometBank } from './comet.ts'
import { Contest } from './contest.ts'
import { formatFigure } from './report.ts'
import { ROWS } from './rows.ts'
import type { Quotient } from './statistics.ts'

const SIZE = 4
const USERS = 800
const USAGE = `usage: npm run bench drift -- [options]
  --row NAME          the load: rate or crowd (default: crowd)
  --transfers N       in each line (default: 10000)
  --lines N           (default: 6)
  --freeze N          seconds between two turns, as while the other contenders have theirs (default: 0)
  --application FILE  another build of scripts/bench/bank/abci
  --cache DIR         keeps the rival's programs (default: ~/.cache/hp-p2p-bench)`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    row: { type: 'string', default: 'crowd' },
    transfers: { type: 'string', default: '10000' },
    lines: { type: 'string', default: '6' },
    freeze: { type: 'string', default: '0' },
    application: { type: 'string' },
    cache: { type: 'string', default: join(homedir(), '.cache/hp-p2p-bench') }
  }
})
const row = values.row === 'rate' || values.row === 'crowd' ? ROWS[values.row] : refuse('--row takes rate or crowd')
const transfers = readCount(values.transfers, 'transfers', 1)
const lines = readCount(values.lines, 'lines', 1)
const freezeMs = 1000 * readCount(values.freeze, 'freeze')
const cache = new Cache(resolve(values.cache))
const program = values.application === undefined ? cache.application() : resolve(values.application)
const options = { binary: cache.cometbft(), program, accounts: 100_000, window: 64 }

const contest = new Contest({ size: SIZE }, prepareProcess())
try {
  const network = await contest.enter(
    'comet-bank',
    (site) => createCometBank(site, options),
    async () => {}
  )
  const seat = { network, player: row.playerOf(network, USERS, 0) }
  const pids = network.cluster.pids()
  const applications = pids.slice(SIZE)
  console.log(
    '| Transfers | A second | CPU for one: nodes, ms | Applications, ms | An application, MiB |\n|---|---|---|---|---|'
  )
  for (let line = 0, total = 0; line < lines; line++) {
    const clocks = [pids.slice(0, SIZE), applications].map(startCpuClock)
    let [count, seconds] = [0, 0]
    while (count < transfers) {
      await delay(freezeMs)
      const { amount, per } = Object.values(await contest.takeTurn(seat, line))[0] as Quotient
      count += amount
      seconds += per
    }
    total += count
    const figures = [
      total,
      count / seconds,
      ...clocks.map((read) => read() / count),
      usageOf(pids[SIZE] as number).rssBytes / 2 ** 20
    ]
    console.log(`| ${figures.map(formatFigure).join(' | ')} |`)
  }
  await contest.run(network, async () => network.cluster.audit?.())
} catch (error) {
  console.error(`no figures: ${(error as Error).message}`)
  process.exitCode = 1
} finally {
  await contest.close()
}
