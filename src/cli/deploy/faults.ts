/** Reports the faults that a program has printed in its first execution, such as a failed job. */
import { describeProgramFault, type ProgramFault } from '../../base/model/program-fault.ts'
import { CliError } from '../errors.ts'
import { printable, printNote } from '../terminal/output.ts'

export function warnOfProgramFaults(faults: readonly ProgramFault[] = []): void {
  for (const fault of faults) printNote(printable(`warning: ${describeProgramFault(fault)}`))
}

/** A library up to release 0.12 lets the ledger succeed, so the network does not roll the deploy back. */
export function refuseSkippedStep(faults: readonly ProgramFault[] = []): void {
  const skip = faults.find(({ skipsStep }) => skipsStep)
  if (skip === undefined) return
  const back =
    'Until then, deploy "previous". `hp-p2p init . --libraries` gives the project a library that rolls back by itself'
  throw new CliError(`the program is in force, but ${describeProgramFault(skip)}. ${back}`)
}
