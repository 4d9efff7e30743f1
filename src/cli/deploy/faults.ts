import { describeProgramFault, type ProgramFault } from '../../model/program-fault.js'
import { checkDeploySafety, type FaultyFile, formatFault, reportFaults } from '../../programs/known-faults.js'
import { CliError } from '../errors.js'
import { printable, printNote } from '../terminal/output.js'

export function refuseDestructive(faulty: FaultyFile[], dir: string): void {
  const refusal = checkDeploySafety(faulty, dir)
  if (refusal !== null) throw new CliError(refusal)
}

export function warnOfFaults(faulty: FaultyFile[], dir: string): void {
  for (const report of reportFaults(faulty, dir)) printNote(printable(`warning: ${formatFault(report)}`))
}

export function warnOfProgramFaults(faults: readonly ProgramFault[] = []): void {
  for (const fault of faults) printNote(printable(`warning: ${describeProgramFault(fault)}`))
}
