// Runs the named scripts of package.json at the same time, and fails when any of them fails.
// The first script has priority. The others take turns, and use the processor time that it leaves.
// At the end it tells which tests were skipped.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { constants, getPriority, setPriority } from 'node:os'

// The lowest priority would starve on a busy machine. Only root may ask for a higher priority than it has.
const BACKGROUND = Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL)
/** Written by test/helpers/skip-report.ts. */
const SKIPPED = new URL('../node_modules/.cache/hp-p2p/skipped.json', import.meta.url)
const failed = []

async function run(name, inBackground) {
  const child = spawn('npm', ['run', '--silent', name], { stdio: 'inherit' })
  if (inBackground) setPriority(child.pid, BACKGROUND)
  const [code] = await once(child, 'close')
  console.log(`npm run ${name}: ${code === 0 ? 'passed' : 'FAILED'}`)
  if (code !== 0) failed.push(name)
}

rmSync(SKIPPED, { force: true })
const [first, ...others] = process.argv.slice(2)
let isFirstRunning = true
const running = run(first, false).then(() => {
  isFirstRunning = false
})
for (const name of others) await run(name, isFirstRunning)
await running

if (existsSync(SKIPPED)) console.log(`\n${JSON.parse(readFileSync(SKIPPED, 'utf8')).summary}`)
if (failed.length > 0) {
  console.log(`FAILED: ${failed.join(', ')}`)
  process.exitCode = 1
}
