import { type ParseArgsConfig, parseArgs } from 'node:util'

/** Wraps parseArgs of node:util. --help prints `usage` and exits with 0; wrong options print the mistake and exit with 2. */
export function parseOptions<T extends ParseArgsConfig>(usage: string, config: T): ReturnType<typeof parseArgs<T>> {
  const args = config.args ?? process.argv.slice(2)
  if (args.includes('--help') || args.includes('-h')) {
    console.log(usage)
    process.exit(0)
  }
  try {
    return parseArgs<T>(config)
  } catch (error) {
    console.error(`${(error as Error).message}\n${usage}`)
    process.exit(2)
  }
}

/** Ends the script for wrong usage. */
export function refuse(what: string): never {
  console.error(what)
  process.exit(2)
}

/** Reads the value of the option `name` as a whole number. */
export function readCount(value: string, name: string, min = 0): number {
  const count = Number(value)
  if (Number.isSafeInteger(count) && count >= min) return count
  return refuse(`--${name} ${value} is not a whole number of at least ${min}`)
}
