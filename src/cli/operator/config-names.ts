/** Turns the name and value of `config set` into an approval, or explains how that setting is changed instead. */

import type { ConfigApproval } from '../../base/model/index.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { AGREED_KEYS, AGREED_NUMBERS, CONFIG_KEY_NAMES, CONFIG_KEYS, nearestWord } from '../../config/index.ts'
import { CliError, usageError } from '../errors.ts'

/** Explains how to change a key of hp.cfg that `config set` does not handle. */
function otherWay(name: string): string | null {
  if (name === 'unl') return 'unl is changed by `hp-p2p unl add` and `hp-p2p unl remove`'
  if (name === 'contractid') return 'contractid cannot change: another contractid would make another network'
  if (name === 'wireversion')
    return 'wireversion increases automatically once all validators run a release that speaks a newer one'
  const key = CONFIG_KEY_NAMES.find((each) => each === name)
  if (key === undefined) return null
  if (CONFIG_KEYS[key].scope === 'network')
    return `${name} is fixed when a network begins: for another value, begin a new network with it in hp.cfg`
  return `${name} is a setting of this node alone: set it in cfg/hp.cfg and start the node again`
}

/** Parses the arguments of `config set`. Throws a CliError that names the valid choices. */
export function readSetApproval(name: string, text: string): ConfigApproval {
  const number = AGREED_NUMBERS.find((candidate) => AGREED_KEYS[candidate] === name.toLowerCase())
  if (number === undefined) {
    const other = otherWay(name.toLowerCase())
    if (other !== null) throw new CliError(other)
    const names = Object.values(AGREED_KEYS)
    const near = nearestWord(name, names)
    throw usageError(
      `unknown name "${name}": ${near === null ? `one of ${names.join(', ')}` : `did you mean "${near}"?`}`
    )
  }
  const key = AGREED_KEYS[number]
  try {
    return { kind: 'set', name: number, value: CONFIG_KEYS[key].read(text) as number }
  } catch (error) {
    throw usageError(`${key} ${messageOf(error)}`)
  }
}
