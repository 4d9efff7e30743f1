/** npm run soak: a resident bank under load and faults, see docs/development/faults.md. */
import { runSoak } from '../test/chaos/soak.ts'
import { BANK_NAMES } from '../test/helpers/bank.ts'
import { parseOptions, readCount, refuse } from './options.ts'

const USAGE = `usage: npm run soak -- [options]
  --minutes N   how long rounds begin (default: 60)
  --bank NAME   one of ${BANK_NAMES.join()} (default: node)
  --accounts N  (default: 100000)
  --window N    transfers that each of the 8 users keeps under way (default: 32)
  --calm N      seconds of load after each fault (default: 30)`

const { values } = parseOptions(USAGE, {
  options: {
    minutes: { type: 'string', default: '60' },
    bank: { type: 'string', default: 'node' },
    accounts: { type: 'string', default: '100000' },
    window: { type: 'string', default: '32' },
    calm: { type: 'string', default: '30' }
  }
})

try {
  const { transfers, reads, events } = await runSoak({
    bank: BANK_NAMES.find((name) => name === values.bank) ?? refuse(`--bank takes ${BANK_NAMES.join()}`),
    accounts: readCount(values.accounts, 'accounts', 1),
    minutes: readCount(values.minutes, 'minutes'),
    calmMs: 1000 * readCount(values.calm, 'calm'),
    window: readCount(values.window, 'window', 1),
    onLine: (line) => console.log(line)
  })
  console.log(`${events.length} rounds, ${transfers} transfers, ${reads} reads: the sums are right, and memory is flat`)
} catch (error) {
  console.log(`FAILED: ${(error as Error).message}`)
  process.exit(1)
}
