/** Verifies that a project has the settings that `hp-p2p check` proposes for it, and no others. */
import { execFile } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { runCli } from '../helpers/cli.ts'
import { setRequestTimeout } from './install.ts'

const CHECK_TIMEOUT_MS = 1_800_000
/** These keys say what the program is. Every other key is a setting. */
const PROGRAM_KEYS = ['description', 'adapter', 'build', 'binary', 'binargs', 'sample']

type Contract = Record<string, unknown> & { adapteroptions?: Record<string, unknown> }

interface CheckOptions {
  rounds: number | undefined
  timeout: number | undefined
}

export interface Checked {
  /** True if the program passes with what is proposed. */
  isPassed: boolean
  proposed: string[]
  /** The project's settings that are not proposed. */
  extra: string[]
  /** The needed ones that it lacks. */
  missing: string[]
  /** How often `check` has started the server, and how long it took. */
  starts: number
  seconds: number
  /** The whole report. */
  printed: string
}

/** Writes each setting as in contract.json, and each path of a list as a setting of its own. */
function listSettings({ adapteroptions, ...keys }: Contract): string[] {
  return Object.entries({ ...keys, ...adapteroptions })
    .filter(([key]) => !PROGRAM_KEYS.includes(key))
    .flatMap(([key, value]) => [value].flat().map((each) => `"${key}": ${JSON.stringify(each)}`))
}

/** Runs `check` with the project's samples, on a copy in `dir` that has no settings other than a given `timeout`. */
export async function checkSettings(project: string, dir: string, { rounds, timeout }: CheckOptions): Promise<Checked> {
  const copy = join(dir, 'unset')
  await promisify(execFile)('cp', ['-a', project, copy])
  const contract: Contract = JSON.parse(await readFile(join(project, 'contract.json'), 'utf8'))
  await writeFile(join(copy, 'contract.json'), JSON.stringify(contract, PROGRAM_KEYS))
  if (timeout !== undefined) await setRequestTimeout(copy, timeout)
  const args = ['check', copy, '--json', ...(rounds === undefined ? [] : ['--rounds', String(rounds)])]
  const beganMs = performance.now()
  const { stdout, stderr } = await runCli(args, CHECK_TIMEOUT_MS)
  const seconds = Math.round((performance.now() - beganMs) / 1000)
  if (stdout === '') throw new Error(`check gave no report: ${stderr}`)
  const report: { okWithSettings: boolean; settings: Contract; starts: number } = JSON.parse(stdout)
  const given = listSettings(contract)
  // The report repeats the options that the copy already has.
  const needed = listSettings(report.settings).filter((setting) => setting !== `"timeout": ${timeout}`)
  return {
    isPassed: report.okWithSettings,
    proposed: needed,
    extra: given.filter((setting) => !needed.includes(setting)),
    // A slow or busy machine is told to raise the timeout of any program.
    missing: needed.filter((setting) => !given.includes(setting) && !setting.startsWith('"timeout"')),
    starts: report.starts,
    seconds,
    printed: stdout + stderr
  }
}
