/** The option `--exectimeout` of the commands that found a network from a project. */
import { Option } from 'commander'
import { CONFIG_RANGES } from '../../codec/limits.js'
import { checkBudget, raiseByOption } from '../../programs/budget.js'
import type { ProgramCommand } from '../../programs/manifest.js'
import { CliError } from '../errors.js'
import { wholeNumber } from '../options.js'

export interface ExecTimeoutOption {
  exectimeout?: number | undefined
}

const RANGE = CONFIG_RANGES.execTimeoutMs

export function execTimeoutOption(): Option {
  const about = `the time that one execution may take in a new network (default ${RANGE.default})`
  return new Option('--exectimeout <ms>', about).argParser(wholeNumber(RANGE.min, RANGE.max))
}

/** Throws CliError if the program's budget would not fit the new network. */
export function refuseLongBudget(program: ProgramCommand, { exectimeout }: ExecTimeoutOption): void {
  const refusal = checkBudget(program, exectimeout ?? RANGE.default, raiseByOption)
  if (refusal !== null) throw new CliError(refusal)
}
