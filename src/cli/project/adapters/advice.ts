/**
 * The hints and remedies that commands print about adapters. An adapter runs an unmodified program, such as a filter or
 * a web server, as a contract (src/adapters).
 */

import { existsSync } from 'node:fs'
import { basename } from 'node:path'
import { ADAPTER_NAMES, type AdapterName } from '../../../adapters/options.ts'
import type { Notice } from '../../../client/node.ts'
import type { Cause } from '../../../storage/compare/index.ts'

export const ADAPTER_HINT =
  'note: the program has answered nothing; if it was not written for Hot Pocket, add `--adapter stdio` for a program that reads standard input, or `--adapter http` for a web server (docs/adapters.md)'

export function adapterOf(settings: unknown): AdapterName | undefined {
  return ADAPTER_NAMES.find((name) => Array.isArray(settings) && settings.includes(`adapter=${name}`))
}

/** A resident program already speaks our protocol, itself or through an adapter, so it needs no hint. */
export const mayNeedAdapter = (settings: unknown): boolean =>
  !(Array.isArray(settings) && settings.includes('resident=true'))

/** A client, or the events of a session. */
interface Listenable {
  on(name: 'output', listener: () => void): unknown
  on(name: 'notice', listener: (notice: Notice) => void): unknown
}

/** Gives the hint once, if the first inputs are settled and no output has come. */
export function hintOnSilence(client: Listenable, settings: unknown, show: (text: string) => void): void {
  let isDue = mayNeedAdapter(settings)
  client.on('output', () => {
    isDue = false
  })
  client.on('notice', ({ notice }) => {
    if (!isDue || notice !== 'inputs_settled') return
    isDue = false
    show(ADAPTER_HINT)
  })
}

const IN_STATE = 'keep its data in the working directory, which is the state'
const TIMING =
  "look for measured durations, threads that race, and generators that no agreed bytes reach, such as Go's math/rand, java.util.Random and entropy from the processor (RDRAND, clock jitter)"
/**
 * The remedies that `check` suggests for each cause of nondeterminism. The clock and random numbers differ only on a
 * machine where the adapter cannot replace them with agreed values.
 */
const REMEDIES: Record<AdapterName, Partial<Record<Cause, string>>> = {
  stdio: {
    clock: "use the variable HP_TIME instead of the clock, and of SQLite's CURRENT_TIMESTAMP and 'now'",
    random: 'derive them from the variables HP_LEDGER and HP_REQUEST',
    timing: `${TIMING}; if only a log or a cache differs, list it in "local" in "adapteroptions"`,
    'private-files': IN_STATE
  },
  http: {
    clock:
      "use the header Hp-Time instead of the clock, and of SQLite's CURRENT_TIMESTAMP and 'now'; a signed session cookie holds the time too",
    random: 'derive ids, salts and tokens from the headers Hp-Ledger and Hp-Request, and use a fixed secret key',
    timing: TIMING,
    memory:
      'a node restarts the server at any time: keep nothing only in its variables or in /tmp, such as counters or sessions',
    'private-files': IN_STATE
  }
}

/** An adapted program learns of the ledger in other ways than a contract does. */
export function remedyUnder(settings: unknown, cause: Cause): string | undefined {
  const adapter = adapterOf(settings)
  return adapter && REMEDIES[adapter][cause]
}

/** Debian's PHP lists its extensions in this folder. Settings may hold secrets, so the sandbox does not show it unasked. */
export function describeHiddenSettings(program: string, settings: string[], folder = '/etc/php'): string[] {
  const isAsked = settings.some((setting) => `${setting}/`.startsWith(`sandboxpaths=${folder}/`))
  if (!/^php[\d.]*$/.test(basename(program)) || isAsked || !existsSync(folder)) return []
  return [
    `PHP ran without its settings, so it lacks most extensions and answers errors with the status 200: add "sandboxpaths": ["${folder}"] to contract.json`
  ]
}
