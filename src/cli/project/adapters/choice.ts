/** How a user asks for an adapter: by `--adapter`, or in contract.json. */
import { InvalidArgumentError, Option } from 'commander'
import { ADAPTER_NAMES, type AdapterName, type AdapterOptions, checkOption } from '../../../adapters/options.ts'
import { orElse } from '../../../base/util/thrown.ts'
import { isJsonObject, showValue, WrongValue } from '../../../config/specs.ts'
import { usageError } from '../../errors.ts'

export type AdapterChoice = AdapterName | 'none'

/** The options with which a command names an unmodified program. */
export interface AdapterFlags {
  adapter?: AdapterChoice
  binargs?: string
  adapterOption?: Partial<AdapterOptions>
}

export const isAdapter = (choice: unknown): choice is AdapterName => ADAPTER_NAMES.some((name) => name === choice)

export function adapterOption(): Option {
  const about = 'run an unmodified program: stdio gives it each message on standard input, http keeps a web server'
  return new Option('--adapter <name>', about).choices([...ADAPTER_NAMES, 'none'])
}

export function acceptDefaultsOption(): Option {
  return new Option(
    '--accept-defaults',
    "confirm the changes of the adapter's defaults at which this command has stopped"
  )
}

export function binargsOption(): Option {
  return new Option('--binargs <arguments>', "the program's arguments; with --adapter, quotes keep words together")
}

function collectAdapterOption(pair: string, previous: Partial<AdapterOptions> = {}): Partial<AdapterOptions> {
  const [key = '', text = ''] = pair.split(/=(.*)/s)
  const forms: unknown[] = [orElse(() => JSON.parse(text), text), ...(text.startsWith('[') ? [] : [text.split(/, */)])]
  const value = forms.find((form) => checkOption(key, form) === null)
  if (value === undefined) throw new InvalidArgumentError(`Write key=value, where ${checkOption(key, forms[0])}.`)
  return { ...previous, [key]: value }
}

export function adapterOptionsOption(): Option {
  const about = 'an option of the adapter, such as input=arguments or subcommands=add,list; may be repeated'
  return new Option('--adapter-option <key=value>', about).argParser(collectAdapterOption)
}

/** Reads `adapteroptions` of contract.json. @throws WrongValue */
export function readAdapterOptions(value: unknown): Partial<AdapterOptions> {
  if (!isJsonObject(value))
    throw new WrongValue(`must be an object such as { "timeout": 2 }; it is ${showValue(value)}`)
  // The manual of release 0.12 advises this option, which asks for what every command does.
  const entries = Object.entries(value).filter(([key, each]) => key !== 'scratch' || each !== true)
  for (const [key, each] of entries) {
    const fault = checkOption(key, each)
    if (fault !== null) throw new WrongValue(`has ${showValue(key)}: ${showValue(each)}, but ${fault}`)
  }
  return Object.fromEntries(entries)
}

/** Splits arguments at spaces, except within single or double quotes. Nothing else has a meaning. */
export function splitWords(text: string): string[] {
  const words: string[] = []
  let word: string | null = null
  let quote = ''
  for (const letter of `${text} `) {
    if (letter === quote) quote = ''
    else if (quote === '' && /['"]/.test(letter)) {
      quote = letter
      word ??= ''
    } else if (quote !== '' || /\S/.test(letter)) word = (word ?? '') + letter
    else if (word !== null) {
      words.push(word)
      word = null
    }
  }
  if (quote !== '') throw usageError(`--binargs opens a ${quote} that it does not close`)
  return words
}
