/**
 * `npm run bench slow [-- --turns 3]` measures what one of four validators costs the others' answers while it is slow
 * or down. All rows take turns on one network.
 */
import { readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseOptions, readCount } from '../options.ts'
import { measureLatency, quantile } from './measures.ts'
import { closeUsers, connectUsers, startNetwork } from './network.ts'

const NODES = 4
const SLOW = NODES - 1
const SLEEP_S = 0.2
/** The first answers after a change are not measured. They take ten ledgers at most. */
const SETTLING = 5
const ANSWERS = 30
const PAUSE_MS = 100

const { values } = parseOptions('usage: npm run bench slow [-- --turns 3]', {
  args: process.argv.slice(3),
  options: { turns: { type: 'string', default: '3' } }
})
const turns = readCount(values.turns, 'turns', 1)
const network = await startNetwork(NODES, {}, 'writer')
const rows = new Map<string, number[]>()

async function measure(row: string, node: number, answers = ANSWERS, settling = SETTLING): Promise<void> {
  const users = await connectUsers({ ...network, urls: network.urls.slice(node) }, 1)
  for (const user of users) {
    await measureLatency(user, settling, PAUSE_MS)
    if (row === 'first answer after its death') await network.kill(SLOW)
    rows.set(row, [...(rows.get(row) ?? []), (await measureLatency(user, answers, PAUSE_MS)).p50Ms])
  }
  await closeUsers(users)
}

try {
  const program = join(network.nodes[SLOW]?.dir as string, 'bin/writer')
  const original = await readFile(program, 'utf8')
  const install = async (text: string): Promise<void> => {
    await writeFile(`${program}.new`, text, { mode: 0o755 })
    await rename(`${program}.new`, program)
  }
  for (let turn = 0; turn < turns; turn++) {
    await measure('all up', 0, ANSWERS, 10 * SETTLING)
    await install(original.replace('exec ', `sleep ${SLEEP_S}\nexec `))
    await measure(`its contract takes ${1000 * SLEEP_S} ms longer`, 0)
    await measure('the same, for its own user', SLOW)
    await install(original)
    await measure('first answer after its death', 0, 1, 10 * SETTLING)
    await measure('down', 0)
    await network.start(SLOW)
    await network.nodes[SLOW]?.waitUntilReady(60_000, new AbortController().signal)
  }
} finally {
  await network.stop()
}

const medianOf = (row: string): number =>
  quantile(
    (rows.get(row) ?? []).sort((a, b) => a - b),
    0.5
  )
console.log('| One of four validators | Answer, p50 | To "down" |\n|---|---|---|')
for (const row of rows.keys()) {
  console.log(`| ${row} | ${medianOf(row).toFixed(0)} ms | ${(medianOf(row) / medianOf('down')).toFixed(2)} |`)
}
