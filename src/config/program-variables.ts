/** The key `env` of contract.json. Each variable is a setting `env=NAME=value`. */
import { type KeySpec, showValue, WrongValue } from './specs.ts'

/** An adapter gets all of them in one variable, and Linux allows that 128 KiB. */
const LIMITS = { count: 100, bytes: 64 * 1024 }
const PAIR = /^[A-Za-z_]\w*=[^\0\p{Cs}]*$/u

export const nameOfVariable = (pair: string): string => pair.split('=', 1)[0] as string

function read(value: unknown): string[] {
  const pairs = [value].flat().map(String)
  const wrong = pairs.find((pair) => !PAIR.test(pair))
  if (wrong !== undefined)
    throw new WrongValue(`has ${showValue(wrong)}, but takes only names such as APP_URL, and text without NUL`)
  if (new Set(pairs.map(nameOfVariable)).size < pairs.length) throw new WrongValue('has a name twice')
  if (pairs.length > LIMITS.count || Buffer.byteLength(JSON.stringify(pairs)) > LIMITS.bytes)
    throw new WrongValue(
      `may have ${LIMITS.count} variables and ${LIMITS.bytes} bytes: put the rest into a file in bin/`
    )
  return pairs
}

export const variablesKey: KeySpec<string[]> = {
  read,
  json: { type: 'array', items: { type: 'string' } },
  fallback: [],
  doc: 'Up to 100 environment variables, as in `{"APP_ENV": "production"}`. They are part of the program and its hash, so every operator can read them. Those that the node or the adapter sets, such as `PATH` and `HP_*`, are refused.',
  scope: 'node'
}
