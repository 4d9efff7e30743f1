import { describeExposure } from '../../programs/exposure.js'
import { printNote } from '../terminal/output.js'

/** Warns before an adapted server comes into a network that strangers can read. */
export function warnIfExposed(settings: string[] | undefined, isClosed: boolean, remedy: string): void {
  const found = isClosed ? null : describeExposure(settings, 'the network is open')
  if (found !== null) printNote(`warning: ${found}: ${remedy}`)
}
