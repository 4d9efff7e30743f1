/**
 * Every deploy brings today's adapter, whose defaults may differ from those by which the program in force runs. Some of
 * the differences delete files or discard writes. So such a deploy stops, and names them. It does so once, because the
 * program that is then in force has today's defaults. Nothing is passed on from one program to the next.
 *
 * To change a default, add a row to `CHANGES`. Where an option gives the former behaviour, use `ofSwitch`.
 */
import { placeLocalPaths } from '../../../adapters/local.ts'
import type { AdaptedCommand, AdapterName, AdapterOptions } from '../../../adapters/options.ts'
import { findAdapterRelease } from '../../../adapters/release.ts'

export interface Adapted extends AdaptedCommand {
  /** The minor version of its adapter: 12 is release 0.12. */
  release: number
}

interface Change {
  /** Set if only one adapter has changed. */
  adapter?: AdapterName
  /** True for a program that runs the former way. */
  isFormer(program: Adapted): boolean
  /** Says what changes and how to keep it, or returns null if the new program has chosen or is not affected. */
  describe(options: Partial<AdapterOptions>, old: Adapted): string | null
}

/** An adapter that is missing from bin/ counts as the oldest, so that no change goes unnamed. */
export const findRelease = async (root: string): Promise<number> => (await findAdapterRelease(root)) ?? 0

const keepBy = (key: keyof AdapterOptions, value: unknown): string =>
  `To keep it as it is, set "${key}": ${JSON.stringify(value)}`

const retiredValues = ({ retired = [] }: AdaptedCommand, key: string): string[] =>
  retired.flatMap(([each, text]) => (each === key ? text : []))

const hasRetired = (program: AdaptedCommand, key: string): boolean => retiredValues(program, key).length > 0

/** A switch that is on by default since `release`. Deploys of release 0.12 have turned it off for older programs. */
const ofSwitch = (key: keyof AdapterOptions, release: number, words: string): Change => ({
  isFormer: (program) => (program.options[key] ?? program.release >= release) === false,
  describe: (options) => (options[key] === undefined ? `${words}. ${keepBy(key, false)}` : null)
})

const ofServersBefore13 = (describe: Change['describe']): Change => ({
  adapter: 'http',
  isFormer: (program) => program.release < 13,
  describe
})

export const choosesFirstPort = (program: Adapted): boolean => program.release < 5 || hasRetired(program, 'portrule')

/** Such a command kept the files of `local` in the state, and its reads ran on even if they could not write. */
const lacksScratch = (program: Adapted): boolean =>
  hasRetired(program, 'scratch') ? refusesScratch(program) : program.release < 13 && !program.options.input
const refusesScratch = (program: Adapted): boolean => retiredValues(program, 'scratch').includes('false')

const STDOUT = ofSwitch('stdout', 12, 'Users get the end of the standard output of a command that fails')
const TIMES = ofSwitch(
  'times',
  12,
  'Files keep their modification times, by which a program may delete or rebuild them'
)

const CHANGES: Change[] = [
  {
    adapter: 'stdio',
    isFormer: lacksScratch,
    describe: (options) => {
      const paths = placeLocalPaths(options).inState.map((path) => `state/${path}`)
      if (paths.length === 0) return null
      return `The next request DELETES ${paths.join(', ')} on all nodes. To keep such a path, remove it from "local"`
    }
  },
  {
    adapter: 'stdio',
    isFormer: (program) => program.release < 13,
    describe: ({ lines }) =>
      lines === undefined
        ? `A request gets no line end added, and its answer keeps its last one. ${keepBy('lines', true)}`
        : null
  },
  {
    adapter: 'stdio',
    isFormer: (program) => program.release < 13,
    describe: ({ disposable }, old) => {
      if (disposable) return null
      const hadCache = hasRetired(old, 'keepcache') || old.release < 12 || lacksScratch(old)
      const list = [...(hadCache ? ['cache/'] : []), '.cache/', '__pycache__/']
      return `A read that writes or touches any file of the state is refused, even if the command would ignore the error. To let its caches pass, set "disposable": ${JSON.stringify(list)}, unless such a folder holds data`
    }
  },
  {
    adapter: 'stdio',
    isFormer: (program) => program.release < 13,
    describe: ({ linger }) =>
      linger === undefined
        ? `A read that leaves a process behind, such as gpg-agent, is refused. ${keepBy('linger', 1000)}`
        : null
  },
  ofServersBefore13(({ shutdown, linger }, old) =>
    shutdown === false && old.options.shutdown === false && linger === undefined
      ? 'The server keeps running, as "shutdown" is false. No ledger then waits for a save by a timer, which can be LOST unless "linger" covers it'
      : null
  ),
  {
    adapter: 'http',
    isFormer: ({ release, options }) => release < 14 && (options.shutdown ?? release === 13),
    describe: ({ shutdown }) =>
      shutdown === undefined
        ? `The server keeps running between ledgers. Until it has been seen to save late, a crash can lose such a save, as without hp-p2p. ${keepBy('shutdown', true)}`
        : null
  },
  {
    adapter: 'http',
    isFormer: ({ release }) => release < 14,
    describe: ({ shutdown, keepreader, writes }) =>
      shutdown || keepreader || writes?.includes('/*')
        ? null
        : 'The pages of users who have logged in go through ledgers, so all operators can read their URLs, cookies and responses. To keep them out, set "keepreader": "sqlite" if the server keeps neither rows nor logins in memory'
  },
  ofServersBefore13(({ disposable }, old) => {
    if (disposable) return null
    const inherited = retiredValues(old, 'inherited').filter((entry) => entry !== '')
    // The oldest adapters kept the sessions and images in folders named cache.
    const usual = [...(old.release < 7 ? [] : ['cache/', '.cache/']), '__pycache__/', '*.log']
    const list = old.options.disposable ?? (hasRetired(old, 'inherited') ? inherited : usual)
    return `A GET that writes to a log or a cache takes a ledger. To throw such writes away, set "disposable": ${JSON.stringify(list)}, unless a file of that name can hold data`
  }),
  ofServersBefore13(({ localproxy }) =>
    localproxy === undefined
      ? `The server's callers come from a remote address, not from 127.0.0.1, so it may ignore X-Forwarded-For and X-Forwarded-Proto. ${keepBy('localproxy', true)}`
      : null
  ),
  {
    adapter: 'http',
    isFormer: (program) => program.release < 10 || hasRetired(program, 'keeplocks'),
    describe: () => "LMDB's lock files, which hold no data, are deleted from the state"
  },
  {
    adapter: 'http',
    isFormer: choosesFirstPort,
    describe: ({ port }) =>
      port
        ? null
        : 'A server with several ports may fail to start. To keep the port that it opens first, name it as "port"'
  },
  ofSwitch('home', 6, 'The state is the home folder, so what the program writes there must be the same on all nodes'),
  {
    ...ofSwitch('verbatim', 9, 'The server gets bodies in gzip as they were sent, and headers such as X_User'),
    adapter: 'http'
  },
  { ...ofSwitch('entropy', 12, "libgcrypt and C++'s random_device get agreed bytes"), adapter: 'http' },
  {
    // The arguments do not tell whether `true` is the project's choice (wrap.ts). The risk is the same.
    adapter: 'http',
    isFormer: (program) => program.options.hashkeys !== true,
    describe: () =>
      `The server gets a hash of a UUID in Idempotency-Key. If it honours such keys itself, a request from before this deploy runs TWICE when it is retried afterwards. ${keepBy('hashkeys', false)}`
  },
  { ...STDOUT, adapter: 'stdio', describe: (options, old) => (options.stderr ? STDOUT.describe(options, old) : null) },
  {
    // A server has always got its times from a deploy (times-rule.ts).
    isFormer: (program) =>
      program.name === 'http'
        ? program.options.times === false
        : TIMES.isFormer(program) || (refusesScratch(program) && !program.options.times),
    describe: (options, old) => (options.world === false ? null : TIMES.describe(options, old))
  }
]

/**
 * Describes what changes if `now` replaces `old`, the program in force.
 *
 * @param now has the options of its project, without those that `deploy` adds
 */
export function describeChangedDefaults(old: Adapted, now: Adapted): string[] {
  return CHANGES.flatMap(({ adapter, isFormer, describe }) => {
    if (adapter !== undefined && (old.name !== adapter || now.name !== adapter)) return []
    return (isFormer(old) && !isFormer(now) && describe(now.options, old)) || []
  })
}
