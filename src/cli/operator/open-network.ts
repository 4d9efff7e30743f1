import { describeExposure } from '../../governance/programs/exposure.ts'
import { printNote } from '../terminal/output.ts'

export const describeKind = (isClosed: boolean): string =>
  isClosed ? 'closed: only nodes that a validator admits can join' : 'open: anybody can join, and read all its data'

/** Warns before a server that runs under an adapter is put into an open network, whose ledgers anybody can fetch. */
export function warnIfExposed(settings: string[] | undefined, isClosed: boolean, remedy: string): void {
  const found = isClosed ? null : describeExposure(settings, 'the network is open')
  if (found !== null) printNote(`warning: ${found}: ${remedy}`)
}
