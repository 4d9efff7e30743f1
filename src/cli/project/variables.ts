/** Reads `env` of contract.json. Our own variables win on a node, so naming one is an error here. */
import { isJsonObject, nameOfVariable, variablesKey } from '../../config/index.ts'
import { showValue, WrongValue } from '../../config/specs.ts'
import { CliError } from '../errors.ts'

const OF_NODE = /^(HP_.*|PATH|HOME|PWD|TZ|LANG|LC_CTYPE|PYTHON(HASHSEED|DONTWRITEBYTECODE))$/
const OF_ADAPTERS = /^(LD_PRELOAD|PYTHONPATH|UV_THREADPOOL_SIZE|XDG_CACHE_HOME|npm_config_cache|WASI_SEED)$/
const OF_HTTP = /^(HOST|PORT|NODE_(ENV|OPTIONS)|PYTHONUNBUFFERED|XDG_RUNTIME_DIR|JAVA_TOOL_OPTIONS)$/

/** @throws WrongValue */
export function readVariables(value: unknown): string[] {
  if (!isJsonObject(value))
    throw new WrongValue(`must be an object such as {"APP_ENV": "production"}; it is ${showValue(value)}`)
  const pairs = Object.entries(value).map(([name, text]) => {
    if (name.includes('=')) throw new WrongValue(`has the name ${showValue(name)}: remove its "="`)
    if (typeof text !== 'string')
      throw new WrongValue(`has ${showValue(text)} for ${showValue(name)}: put it in quotes`)
    return `${name}=${text}`
  })
  return variablesKey.read(pairs)
}

export function refuseOwnVariables(pairs: string[], adapter: string | undefined): void {
  const isOurs = (name: string) =>
    OF_NODE.test(name) || (adapter && OF_ADAPTERS.test(name)) || (adapter === 'http' && OF_HTTP.test(name))
  const names = pairs.map(nameOfVariable).filter(isOurs)
  if (names.length > 0)
    throw new CliError(`env in contract.json has ${names.join(', ')}, which hp-p2p sets itself: remove that`)
}
