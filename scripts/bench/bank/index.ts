/** `npm run bench bank` measures a bank on each library, and CometBFT, in turns. The method is in docs/development/benchmarks.md. */
import { BANK_NAMES } from '../../../test/helpers/bank.js'
import { parseOptions, readCount } from '../../options.js'
import { createCometCluster } from '../rival/comet.js'
import { readCometVersion, readList, readScale, runSeries } from '../rival/series.js'
import type { Labels } from '../rival/table.js'
import { createBankCluster } from './cluster.js'

const NAMES = [...BANK_NAMES, 'cometbft'] as const
const ROWS = ['next', 'paused', 'rate', 'signed', 'read', 'reads'] as const
const LABELS: Labels = {
  nextP50Ms: 'answer, next at once, p50, ms',
  nextP99Ms: 'answer, next at once, p99, ms',
  pausedP50Ms: 'answer, with pauses, p50, ms',
  inputsPerS: 'transfers/s',
  signedP50Ms: 'signed answer, next at once, p50, ms',
  signedPerS: 'signed transfers/s',
  signedShare: 'signed / unsigned transfers/s',
  readP50Ms: 'a read, p50, ms',
  readCpuMs: 'CPU of all nodes for one read, ms',
  readsPerS: 'reads/s'
}
/** One node may take so long to open and add up one account. */
const ACCOUNT_MS = 0.2

const USAGE = `usage: npm run bench bank -- [options]
  --cometbft FILE  CometBFT's program (default: cometbft on the PATH)
  --systems LIST   of ${NAMES.join()}; ratios are to the last one (default: all)
  --nodes LIST     sizes of the networks (default: 4)
  --accounts N     accounts that are opened before the measurement (default: 100000)
  --rows LIST      of ${ROWS.join()} (default: all)
  --window N       transfers that each of the 50 users keeps under way (default: 64)
  --pairs N        turns of each system (default: 3)
  --scale X        multiplies all durations (default: 1)
  --save FILE      writes the figures of every turn there, for npm run bench chart`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    cometbft: { type: 'string', default: 'cometbft' },
    systems: { type: 'string' },
    nodes: { type: 'string', default: '4' },
    accounts: { type: 'string', default: '100000' },
    rows: { type: 'string' },
    window: { type: 'string', default: '64' },
    pairs: { type: 'string', default: '3' },
    scale: { type: 'string', default: '1' },
    save: { type: 'string' }
  }
})

const names = readList('systems', values.systems, NAMES) ?? [...NAMES]
const rows = readList('rows', values.rows, ROWS) ?? ROWS
const accounts = readCount(values.accounts, 'accounts', 1)
const window = readCount(values.window, 'window', 1)
const rival = names.includes('cometbft') ? `, CometBFT ${readCometVersion(values.cometbft)}` : ''

await runSeries({
  names,
  sizes: values.nodes.split(',').map((size) => readCount(size, 'nodes', 1)),
  pairs: readCount(values.pairs, 'pairs', 1),
  scale: readScale(values.scale),
  labels: LABELS,
  save: values.save,
  remarks: `${rival}; --accounts ${accounts} --window ${window}`,
  turnOf: (name, size) => ({
    rows,
    setupMs: size * accounts * ACCOUNT_MS,
    system: (site) =>
      name === 'cometbft'
        ? createCometCluster(site, values.cometbft, 'persistent_kvstore')
        : createBankCluster(site, { name, accounts, window })
  })
})
