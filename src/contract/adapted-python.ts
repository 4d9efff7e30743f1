/**
 * Gives an adapted program the Python of the node's PATH. An adapter looks a bare name up in the system's folders, and
 * sees no others. With the option below, the node puts the interpreter's path in the name's place, and the sandbox shows
 * that runtime.
 *
 * A program without the option keeps the system's Python. A node that does not know the option looks for the same name
 * there. The name has the version, so no node can run the program on another one.
 */

import { findInPath } from '../base/util/executable.ts'
import { describeMissingPython, findInstalledCommand, pythonVersionIn } from '../base/util/interpreters.ts'
import { ContractError } from './errors.ts'
import { CONTRACT_PATH } from './process/command.ts'
import type { StartSpec } from './start/types.ts'

/** As src/adapters/arguments.ts writes it. */
const OPTION = 'nodepython=true'

/** Returns the name by which an adapter's arguments ask for the node's Python, or null. */
export function findAskedPython(args: readonly string[]): string | null {
  const end = args.indexOf('--')
  const name = args[end + 1] ?? ''
  return end >= 0 && args.slice(0, end).includes(OPTION) && pythonVersionIn(name) !== null ? name : null
}

/** @param name such as `python3.15` */
export const findNodePython = (name: string): string | null =>
  findInstalledCommand(name) ?? findInPath(name, CONTRACT_PATH)

type Located = Pick<StartSpec, 'args' | 'interpreter'>

/** A program keeps its interpreter for as long as the node has it loaded. */
const located = new WeakMap<string[], Located>()

/** Throws ContractError 'binary-missing', so that a node without that Python votes for no result. */
export function locateAdaptedPython(args: string[]): Located {
  const name = findAskedPython(args)
  if (name === null) return { args }
  return located.getOrInsertComputed(args, () => {
    const interpreter = findNodePython(name)
    if (interpreter === null) throw new ContractError('binary-missing', `${describeMissingPython(name)}: install it`)
    return { args: args.with(args.indexOf('--') + 1, interpreter), interpreter }
  })
}
