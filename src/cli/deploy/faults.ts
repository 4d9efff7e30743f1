/** Reports the faults that a program has printed in its first execution, such as a failed job. */
import { describeProgramFault, type ProgramFault } from '../../base/model/program-fault.js'
import { printable, printNote } from '../terminal/output.js'

export function warnOfProgramFaults(faults: readonly ProgramFault[] = []): void {
  for (const fault of faults) printNote(printable(`warning: ${describeProgramFault(fault)}`))
}
