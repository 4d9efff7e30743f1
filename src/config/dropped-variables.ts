/**
 * A variable may be all that keeps a node on the loopback, its network closed, or its history from being pruned. A shell
 * or a unit that lacks it looks just like an operator who no longer wants it, so the start is refused.
 */
import { isDeepStrictEqual } from 'node:util'
import { shellWord } from '../base/util/shell-word.ts'
import { orElse } from '../base/util/thrown.ts'
import { configError, variableOf } from './errors.ts'
import { CONFIG_KEYS, type ConfigKey } from './keys.ts'
import { contractPaths } from './paths.ts'
import { readConfigValues } from './read.ts'
import { keysOf, ownVariables, parseVariable, readNotedVariables, type Variables } from './variables.ts'

/** Loading the config checks the node's key. The others open nothing and delete nothing. */
const HARMLESS: ConfigKey[] = ['seckey', 'seckeyfile', 'pubkey', 'loglevel', 'name', 'names', 'peers']

function changesNothing(key: ConfigKey, text: string, written: unknown): boolean {
  const { read, fallback } = CONFIG_KEYS[key]
  const compare = () =>
    isDeepStrictEqual(read(parseVariable(key, text)), written === undefined ? fallback : read(written))
  return orElse(compare, false)
}

/** @throws ConfigError if this process lacks a variable of the last start, and hp.cfg does not give the same value */
export async function refuseDroppedVariables(dir: string): Promise<void> {
  // The start replaces a damaged note.
  const noted = await readNotedVariables(dir).catch((): Variables => ({}))
  const written = await readConfigValues(dir)
  const dropped: string[] = []
  for (const key of keysOf(noted)) {
    const name = variableOf(key)
    const text = noted[name] as string
    if (name in ownVariables() || HARMLESS.includes(key) || changesNothing(key, text, written[key])) continue
    // `dev` and `devnet` pass this for as long as the machine has no sandbox. Its loss opens nothing.
    if (key === 'sandbox' && text === 'off') continue
    dropped.push(`${name}=${shellWord(text)}`)
  }
  if (dropped.length === 0) return
  throw configError(
    'missing-key',
    null,
    `this start lacks ${dropped.join(' ')}, which the node had before: give that again, or put it into hp.cfg. To go on without it, delete ${contractPaths(dir).environment}, or start the node once with the variable set to the value that hp.cfg gives`
  )
}
