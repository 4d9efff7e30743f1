/**
 * A program with this empty file asks the nodes to consult its gate. The commands write it from `gate` of contract.json.
 * It is no setting, because release 0.13 refuses a program with a setting that it does not know.
 */
import { existsSync } from 'node:fs'
import { basename, join } from 'node:path'

export const GATE_FILE = 'bin/hp-gate'

export const hasGate = (bin: string): boolean => existsSync(join(bin, basename(GATE_FILE)))
