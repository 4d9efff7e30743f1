/**
 * Measures what an execution costs, without and with the sandbox. The contracts do nothing.
 * `npm run bench sandbox [native|node|python]... [executions] [users] [pause]`: the pause between two executions is in ms.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pino } from 'pino'
import { ContractRunner, DEFAULT_LIMITS } from '../../src/contract/index.js'
import { readUsage } from '../../src/contract/process/process-tree.js'

/** An interpreter's pause is long enough for its start ahead, which only the sandbox makes. */
const PROGRAMS = [
  { name: 'native', binary: '/bin/true', args: [], executions: 300, pauseMs: 40 },
  { name: 'node', binary: 'node', args: ['bin/empty'], executions: 30, pauseMs: 250 },
  { name: 'python', binary: 'python3', args: ['bin/empty'], executions: 30, pauseMs: 250 }
]

const words = process.argv.slice(2)
const named = PROGRAMS.filter(({ name }) => words.includes(name))
const [givenExecutions, userCount = 3, givenPauseMs] = words.map(Number).filter(Number.isFinite)
const keyOf = (number: number) => number.toString(16).padStart(64, '0')
const users = Array.from({ length: userCount }, (_, index) => ({ key: keyOf(index + 1), inputs: [Buffer.from('x')] }))
const at = (sorted: number[], share: number) => sorted[Math.floor(sorted.length * share)] ?? Number.NaN

async function measure({ binary, args, ...program }: (typeof PROGRAMS)[number], mode: 'off' | 'on'): Promise<void> {
  const executions = givenExecutions ?? program.executions
  const dir = mkdtempSync(join(tmpdir(), 'hp-bench-'))
  for (const folder of ['bin', 'cfg', 'hist', 'state', 'log']) mkdirSync(join(dir, folder))
  writeFileSync(join(dir, 'bin/empty'), '')
  const options = { dir, logDir: join(dir, 'log'), publicKey: keyOf(0), binary, args }
  const log = pino({ level: 'warn' })
  const runner = new ContractRunner({ ...options, limits: DEFAULT_LIMITS, sandbox: { mode }, log })
  const times: number[] = []
  const before = readUsage(process.pid)
  try {
    await runner.start()
    for (let seq = 1; seq <= executions; seq++) {
      const startMs = performance.now()
      await runner.execute({ seq, lcl: keyOf(seq), timeMs: Date.now(), unl: [keyOf(0)], users })
      times.push(performance.now() - startMs)
      await delay(givenPauseMs ?? program.pauseMs)
    }
  } finally {
    await runner.stop()
    rmSync(dir, { recursive: true, force: true })
  }
  // The CPU time of children shows only after the launcher has ended.
  const after = readUsage(process.pid)
  const [node, children] = (['cpuSeconds', 'childrenCpuSeconds'] as const).map((key) =>
    ((1000 * ((after?.[key] ?? 0) - (before?.[key] ?? 0))) / executions).toFixed(2)
  )
  times.sort((a, b) => a - b)
  const [p10, p50, p90] = [0.1, 0.5, 0.9].map((share) => at(times, share).toFixed(2))
  const name = `${program.name}, sandbox ${mode} (${runner.starts.method}, ${runner.startsAhead} ahead)`.padEnd(40)
  console.log(`${name} p10 ${p10} ms  p50 ${p50} ms  p90 ${p90} ms  CPU: node ${node} ms, children ${children} ms`)
}

for (const program of named.length > 0 ? named : PROGRAMS) {
  for (const mode of ['off', 'on'] as const) await measure(program, mode)
}
