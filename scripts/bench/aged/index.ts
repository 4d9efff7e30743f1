/** `npm run bench aged` runs an operator's commands on nodes with years of history. See docs/development/benchmarks.md. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { messageOf } from '../../../dist/base/util/thrown.js'
import { MAIN } from '../../../test/helpers/node-process.ts'
import { parseOptions, readCount, refuse } from '../../options.ts'
import { obtainFixture, type Size } from './fixture.ts'
import { measureRow, type Outcome, ROWS, type RowName } from './rows.ts'
import { Scene } from './scene.ts'

const NAMES = Object.keys(ROWS)
const USAGE = `usage: npm run bench aged -- [options]
  --sizes LIST    LEDGERS:ATTACHMENTS of each node (default: 100000:2000,1000000:20000)
  --bytes N       the size of an attachment (default: 3000)
  --first N       the number of the oldest ledger (default: 1)
  --rows LIST     the rows to run, in this order (default: ${NAMES.join(',')})
  --seconds N     how long "request" lasts (default: 600), and each load of "invited-busy" (default: 15)
  --before DIR    another built copy, which runs each row on the first size too
  --cache DIR     keeps the generated nodes (default: ~/.cache/hp-p2p-bench)`

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    sizes: { type: 'string', default: '100000:2000,1000000:20000' },
    bytes: { type: 'string', default: '3000' },
    first: { type: 'string', default: '1' },
    rows: { type: 'string', default: NAMES.join() },
    seconds: { type: 'string' },
    before: { type: 'string' },
    cache: { type: 'string', default: join(homedir(), '.cache/hp-p2p-bench') }
  }
})

function readSize(text: string): Size {
  const [ledgers = '', attachments = '0'] = text.split(':')
  return {
    ledgers: readCount(ledgers, 'sizes', 200),
    attachments: readCount(attachments, 'sizes'),
    attachmentBytes: readCount(values.bytes, 'bytes', 1),
    first: readCount(values.first, 'first', 1)
  }
}

const readRow = (name: string): RowName =>
  NAMES.includes(name) ? (name as RowName) : refuse(`--rows ${name} is not one of ${NAMES.join(', ')}`)

const rows = values.rows.split(',').map(readRow)
const sizes = values.sizes.split(',').map(readSize)
const seconds = values.seconds === undefined ? undefined : readCount(values.seconds, 'seconds')
const columns = sizes.map((size) => ({ build: 'this', main: MAIN, size }))
if (values.before !== undefined) {
  const main = resolve(values.before, 'dist/cli/bin.cjs')
  if (!existsSync(main)) refuse(`--before ${values.before} is not a built copy: ${main} is missing`)
  columns.splice(1, 0, { build: 'before', main, size: sizes[0] as Size })
}
const founder = columns.find(({ build }) => build === 'before')?.main

const print = (...cells: (string | number)[]): void =>
  console.log(`| ${cells.map((cell) => (typeof cell === 'number' ? Number(cell.toPrecision(3)) : cell)).join(' | ')} |`)

const work = mkdtempSync(join(tmpdir(), 'hp-aged-'))
process.on('exit', () => rmSync(work, { recursive: true, force: true, maxRetries: 5 }))
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))

const HEAD = ['Row', 'Build', 'Ledgers', 'CPU s', 'Wall s', 'Memory MB', 'Read MB', 'Written MB', 'CPU ratio', 'Note']
print(...HEAD)
print(...HEAD.map(() => '---'))
/** This build's outcomes at the first size, to which the CPU ratio refers. */
const reference = new Map<RowName, Outcome>()
for (const [index, { build, main, size }] of columns.entries()) {
  const dir = join(work, String(index))
  execFileSync('cp', ['-aH', await obtainFixture(resolve(values.cache), size, founder), dir])
  const scene = new Scene(dir, main)
  // The first start reads all files again, because the copy has changed their inodes.
  await scene.start()
  for (const name of rows) {
    const place = [name, build, size.ledgers.toLocaleString('en')]
    try {
      const outcome = await measureRow(scene, name, seconds)
      if (index === 0) reference.set(name, outcome)
      const { cpuS, wallS, memoryMb, readMb, writtenMb, note } = outcome
      const baseS = reference.get(name)?.cpuS
      print(...place, cpuS, wallS, memoryMb, readMb, writtenMb, index > 0 && baseS ? cpuS / baseS : '', note)
    } catch (error) {
      process.exitCode = 1
      print(...place, '', '', '', '', '', '', `failed: ${messageOf(error).replace(/\s+/g, ' ').slice(0, 400)}`)
      await scene.stop()
    }
  }
  await scene.stop()
  await scene.remove('.')
}
