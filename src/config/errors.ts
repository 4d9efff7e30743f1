/** The kind of a mistake in the configuration. The message names the key and the remedy. */
export type ConfigErrorCode =
  | 'dir-missing'
  | 'dir-exists'
  | 'dir-broken'
  | 'file-missing'
  | 'file-unreadable'
  | 'file-too-large'
  | 'not-json'
  | 'duplicate-key'
  | 'unknown-key'
  | 'missing-key'
  | 'wrong-value'
  | 'key-pair'
  | 'unl'
  | 'binary-missing'
  | 'binary-not-executable'
  | 'port-taken'
  | 'port-denied'

export interface ConfigProblem {
  code: ConfigErrorCode
  /** The key of hp.cfg at fault, or null when it is the file or the directory. */
  key: string | null
  /** One line: what is wrong and the remedy. */
  message: string
}

/** Holds every mistake that was found. `message` has a line for each, while `code` and `key` describe the first. */
export class ConfigError extends Error {
  readonly code: ConfigErrorCode
  readonly key: string | null
  readonly problems: ConfigProblem[]

  constructor(problems: [ConfigProblem, ...ConfigProblem[]]) {
    super(problems.map((problem) => problem.message).join('\n'))
    this.name = 'ConfigError'
    this.code = problems[0].code
    this.key = problems[0].key
    this.problems = problems
  }
}

export function configError(code: ConfigErrorCode, key: string | null, message: string): ConfigError {
  return new ConfigError([{ code, key, message }])
}

export const VARIABLE_PREFIX = 'HP_P2P_CFG_'

/** The environment variable that overrides a key of hp.cfg. */
export const variableOf = (key: string): string => VARIABLE_PREFIX + key.toUpperCase()

/**
 * Reports one mistake. `text` is a single line without the file name.
 *
 * @param other a second key that has a part in the mistake
 */
export type Report = (code: ConfigErrorCode, key: string, text: string, other?: string) => void

/** Collects the mistakes in hp.cfg, so that the operator learns all of them at once. */
export class ConfigProblems {
  private readonly overridden: readonly string[]
  readonly #found: ConfigProblem[] = []

  /** @param overridden the keys that come from the environment, whose mistakes name their variables */
  constructor(overridden: readonly string[] = []) {
    this.overridden = overridden
  }

  readonly report: Report = (code, key, text, other) => {
    const names = this.overridden.filter((name) => name === key || name === other).map(variableOf)
    const message = `${names.join(', ') || 'hp.cfg'}: ${text}`
    if (!this.#found.some((known) => known.message === message)) this.#found.push({ code, key, message })
  }

  throwIfAny(): void {
    const [first, ...rest] = this.#found
    if (first !== undefined) throw new ConfigError([first, ...rest])
  }
}
