/** A change of the machine as a list of steps. `--dry-run` prints the same list that a real run carries out. */
import { open } from 'node:fs/promises'
import { tryLock } from '../../base/system/file-lock.ts'
import { exists, withOpen } from '../../base/util/files.ts'
import { CliError } from '../errors.ts'
import { printable, printLine } from '../terminal/output.ts'

export interface Step {
  says: string
  run(): Promise<unknown>
}

export interface PlanOptions {
  dryRun?: boolean
}

export async function runSteps(steps: Step[], isDryRun = false): Promise<void> {
  for (const { says, run } of steps) {
    printLine(`- ${printable(says)}`)
    if (!isDryRun) await run()
  }
}

/** `plan` only looks, and throws if anything stands in the way. */
export async function carryOut(plan: () => Promise<Step[]>, { dryRun }: PlanOptions): Promise<void> {
  // sd_booted(3) makes the same test.
  if (!(await exists('/run/systemd/system')))
    throw new CliError('this machine does not run systemd: let its own supervisor start `hp-p2p run DIR`')
  if (process.getuid?.() !== 0) throw new CliError('this command needs root: put `sudo` before it')
  // Caddy must be able to read its site, however strict the operator's umask is.
  process.umask(0o022)
  await withOpen(open('/run/hp-p2p-service.lock', 'a', 0o600), async ({ fd }) => {
    if (!tryLock(fd, 'exclusive')) throw new CliError('another `hp-p2p service` is running: wait for it to finish')
    await runSteps(await plan(), dryRun)
  })
  if (dryRun) printLine('This was a dry run: nothing is changed.')
}
