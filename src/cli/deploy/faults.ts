/**
 * Reports the known faults of a program to be deployed, such as an outdated library. A fault that would destroy data
 * refuses the deploy, and any other is a warning. src/governance/programs/known-faults.ts has the list.
 */
import { describeProgramFault, type ProgramFault } from '../../base/model/program-fault.js'
import { checkKnownFaults, type FaultyFile, formatFault, reportFaults } from '../../governance/programs/known-faults.js'
import { CliError } from '../errors.js'
import { printable, printNote } from '../terminal/output.js'

export function refuseDestructive(faulty: FaultyFile[], dir: string): void {
  const refusal = checkKnownFaults(faulty, dir)
  if (refusal !== null) throw new CliError(refusal)
}

export function warnOfFaults(faulty: FaultyFile[], dir: string): void {
  for (const report of reportFaults(faulty, dir)) printNote(printable(`warning: ${formatFault(report)}`))
}

export function warnOfProgramFaults(faults: readonly ProgramFault[] = []): void {
  for (const fault of faults) printNote(printable(`warning: ${describeProgramFault(fault)}`))
}
