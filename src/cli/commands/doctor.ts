/**
 * `hp-p2p doctor` prints the checks of src/operator/diagnosis. A running node runs them itself; for a stopped node, this
 * process does.
 */

import type { Command } from 'commander'
import { createLabeller } from '../../operator/admin-api/claimed-names.ts'
import { judgeChecks } from '../../operator/admin-api/conditions.ts'
import { adminRequest, type DoctorReport } from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { readFailure } from '../operator/last-failure.ts'
import { orOffline } from '../operator/node-api.ts'
import { loadNames, loadPeers } from '../operator/node-names.ts'
import { type JsonOption, requireContractDir } from '../options.ts'
import { printable, printLine, printValue } from '../terminal/output.ts'
import { terminalWidth, wrapText } from '../terminal/terminal.ts'

const TIMEOUT_MS = 60_000

function formatReport({ checks }: DoctorReport, label: (text: string) => string): string {
  const width = Math.max(...checks.map(({ name }) => name.length))
  const indent = ' '.repeat(9 + width + 2)
  const terminal = terminalWidth()
  const write = (start: string, text: string): string => {
    const lines = terminal === null ? [printable(text)] : wrapText(printable(text), terminal - start.length)
    return start + lines.join(`\n${' '.repeat(start.length)}`)
  }
  return checks
    .flatMap(({ name, state, found, advice, code, isDetail, causedBy }) => [
      write(
        `${state.padEnd(7)}  ${name.padEnd(width)}  `,
        label(code === undefined || isDetail ? found : `${found} [${code}]`)
      ),
      ...(advice === null ? [] : [write(`${indent}-> `, causedBy ? `follows from [${causedBy}]` : label(advice))])
    ])
    .join('\n')
}

export async function runDoctor(dir: string, options: JsonOption): Promise<void> {
  await requireContractDir(dir)
  const ask = () => adminRequest(dir, '/v1/doctor', { timeoutMs: TIMEOUT_MS })
  const report = await orOffline(ask, async () => {
    const { examineDirectory } = await import('../../operator/diagnosis/stopped.ts')
    return await examineDirectory(dir, await readFailure(dir))
  })
  report.checks.push(...(await (await import('../service/site-check.ts')).examineSite(dir)))
  if (options.json) printValue(report)
  else printLine(formatReport(report, createLabeller(await loadNames(dir), await loadPeers(dir))))
  const verdict = judgeChecks(report.checks)
  if (verdict.state === 'problem') throw new CliError(verdict.text)
}

export function addDoctorCommand(program: Command): void {
  program
    .command('doctor <dir>')
    .description('Check a running or stopped node and its machine, and suggest a remedy for each problem.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExits with code 1 when there is a problem.\n\nExample:\n  hp-p2p doctor ./node1')
    .action(runDoctor)
}
