import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { SyncProgress } from '../../../../../src/storage/state/index.ts'

/** A child needs less than a second. One that hangs is named, which the test's own timeout would not do. */
const HUNG_MS = 120_000

/** When the child dies. It finishes its operation first if nothing is named. */
export interface Kill {
  /** By a thread of its own, wherever it is then, also within a system call. On a busy machine this may come too late. */
  afterMs?: number
  /** Before this call of the file system, counted from 1. */
  atCall?: number
  /** When a copy enters this phase. */
  atPhase?: SyncProgress['phase']
}

export interface Outcome {
  /** What the child said, a word a line. */
  words: string[]
  /** It was killed in the middle of the operation. */
  isCut: boolean
  /** The time and the calls of the file system that the operation took, unless it was cut. */
  spanMs: number
  calls: number
}

/** Runs one operation in a process. */
export async function runChild(script: string, args: [string, string, number], kill: Kill): Promise<Outcome> {
  const child = spawn(process.execPath, [script, ...args.map(String), JSON.stringify(kill)], {
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: HUNG_MS
  })
  let output = ''
  let errors = ''
  child.stdout.on('data', (data) => {
    output += data
  })
  child.stderr.on('data', (data) => {
    errors += data
  })
  const [, signal] = await once(child, 'close')
  const words = output.trim().split('\n')
  if (signal !== 'SIGKILL') {
    const how = signal === 'SIGTERM' ? 'hung' : 'ended by itself'
    throw new Error(`the child ${how}, given ${args.join(' ')} ${JSON.stringify(kill)}: ${words.join(', ')} ${errors}`)
  }
  const end = words.find((word) => word.startsWith('end'))
  if (end === undefined && Object.keys(kill).length === 0) throw new Error(`the child did not finish: ${errors}`)
  return {
    words,
    isCut: words.includes('begin') && end === undefined,
    spanMs: Number(end?.split(' ')[1]),
    calls: Number(end?.split(' ')[2])
  }
}
