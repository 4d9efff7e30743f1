/** The option `--exectimeout` of the commands that found a network from a project. */
import { Option } from 'commander'
import { CONFIG_RANGES } from '../../base/codec/limits.ts'
import { checkBudget, raiseByOption } from '../../governance/programs/budget.ts'
import type { ProgramCommand } from '../../governance/programs/manifest.ts'
import { wholeNumber } from '../options.ts'
import { printNote } from '../terminal/output.ts'

export interface ExecTimeoutOption {
  exectimeout?: number | undefined
}

const RANGE = CONFIG_RANGES.execTimeoutMs

export function execTimeoutOption(): Option {
  const about = `the time that one execution may take in a new network (default ${RANGE.default})`
  return new Option('--exectimeout <ms>', about).argParser(wholeNumber(RANGE.min, RANGE.max))
}

export function warnOfLongBudget(program: ProgramCommand, { exectimeout }: ExecTimeoutOption): void {
  const words = checkBudget(program, exectimeout ?? RANGE.default, raiseByOption)
  if (words !== null) printNote(`warning: ${words}`)
}
