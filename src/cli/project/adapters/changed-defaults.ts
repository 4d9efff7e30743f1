/**
 * Every deploy brings today's adapter, whose defaults may differ from those by which the program in force runs. Some of
 * the differences delete files or show pages to operators. So such a deploy stops, and names them. It does so once, because
 * the program that is then in force has today's defaults. Nothing is passed on from one program to the next.
 *
 * To change a default, add a row to `CHANGES`.
 */
import { placeLocalPaths } from '../../../adapters/local.ts'
import type { AdaptedCommand, AdapterName, AdapterOptions } from '../../../adapters/options.ts'
import type { Generation } from '../../../adapters/release.ts'

export interface Adapted extends AdaptedCommand {
  generation: Generation
}

interface Change {
  /** Set if only one adapter has changed. */
  adapter?: AdapterName
  /** True for a program that runs the former way. */
  isFormer(program: Adapted): boolean
  /** Says what changes and how to keep it, or returns null if the new program has chosen or is not affected. */
  describe(options: Partial<AdapterOptions>): string | null
}

const keepBy = (key: keyof AdapterOptions, value: unknown): string =>
  `To keep it as it is, set "${key}": ${JSON.stringify(value)}`

/** Deploys of release 0.12 have turned these switches off for older programs, without a word in their projects. */
const ofSwitch = (key: keyof AdapterOptions, words: string): Change => ({
  isFormer: ({ options }) => options[key] === false,
  describe: (options) => (options[key] === undefined ? `${words}. ${keepBy(key, false)}` : null)
})

const CHANGES: Change[] = [
  {
    isFormer: ({ generation }) => generation === 'old',
    describe: () =>
      'The adapter in force is older than release 0.13. Take the steps in CHANGELOG.md under "From a release before 0.13"'
  },
  {
    adapter: 'stdio',
    isFormer: ({ generation }) => generation === 'old',
    describe: (options) => {
      const paths = placeLocalPaths(options).inState.map((path) => `state/${path}`)
      if (paths.length === 0) return null
      return `The next request DELETES ${paths.join(', ')} on all nodes. To keep such a path, remove it from "local"`
    }
  },
  {
    adapter: 'http',
    isFormer: ({ generation, options }) => generation !== 'staying' && (options.shutdown ?? generation === 'stopping'),
    describe: ({ shutdown }) =>
      shutdown === undefined
        ? `The server keeps running between ledgers. Until it has been seen to save late, a crash can lose such a save, as without hp-p2p. ${keepBy('shutdown', true)}`
        : null
  },
  {
    adapter: 'http',
    isFormer: ({ generation, options }) => generation === 'old' && options.shutdown === false,
    describe: ({ shutdown, linger }) =>
      shutdown === false && linger === undefined
        ? 'With "shutdown": false, no ledger waits for a save by a timer any more, which can be LOST. Remove that option'
        : null
  },
  {
    adapter: 'http',
    isFormer: ({ generation }) => generation !== 'staying',
    describe: ({ shutdown, keepreader, writes }) =>
      shutdown || keepreader || writes?.includes('/*')
        ? null
        : 'The pages of users who have logged in go through ledgers, so all operators can read their URLs, cookies and responses. To keep them out, set "keepreader": true if the server keeps neither rows nor logins in memory'
  },
  {
    // The arguments do not tell whether `true` is the project's choice (wrap.ts). The risk is the same.
    adapter: 'http',
    isFormer: ({ options }) => options.hashkeys !== true,
    describe: () =>
      `The server gets a hash of a UUID in Idempotency-Key. If it honours such keys itself, a request from before this deploy runs TWICE when it is retried afterwards. ${keepBy('hashkeys', false)}`
  },
  ofSwitch('home', 'The state is the home folder, so what the program writes there must be the same on all nodes'),
  ofSwitch('verbatim', 'A server gets bodies in gzip as they were sent, and headers such as X_User'),
  ofSwitch('entropy', "libgcrypt and C++'s random_device get agreed bytes"),
  ofSwitch('stdout', 'With "stderr", users get the end of the standard output of a command that fails'),
  ofSwitch('times', 'Files keep their modification times, by which a program may delete or rebuild them')
]

/**
 * Describes what changes if `now` replaces `old`, the program in force.
 *
 * @param now has the options of its project, without those that `deploy` adds
 */
export function describeChangedDefaults(old: Adapted, now: Adapted): string[] {
  return CHANGES.flatMap(({ adapter, isFormer, describe }) => {
    if (adapter !== undefined && (old.name !== adapter || now.name !== adapter)) return []
    return (isFormer(old) && !isFormer(now) && describe(now.options)) || []
  })
}
