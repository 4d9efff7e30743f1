/** The known causes of non-determinism in a contract, each with the name and the remedy that reports show. */

/** Maps each cause to its name and its remedy. */
export const CAUSES = {
  random: ['random numbers', "derive them from the ledger's hash"],
  'map-order': ["the order of a map or set (such as a Go map, or Java's Map.of)", 'sort the keys'],
  clock: ['the clock', "use the ledger's time, and seed no generator from the clock"],
  address: ['a memory address', 'do not print, hash or sort objects by their identity'],
  pid: ['a process id', 'keep it out of names, seeds and contents'],
  'host-name': ['the host name', 'keep it out of outputs and state'],
  'file-metadata': ['times or inode numbers of files', "store the ledger's time in the file"],
  'directory-order': ['the order of directory entries', 'sort the names'],
  descriptors: ['descriptor numbers', 'take them from standard input, and only read and write them'],
  locale: ['the locale', 'name a locale wherever you format or sort'],
  'time-zone': ['the time zone', 'format times in UTC'],
  processors: ['the number of processors', 'divide work in a fixed way'],
  path: ['an absolute path', 'use paths relative to the working directory'],
  'node-key': ["the node's own key", 'use it only on the party line'],
  'private-files': ['files outside the state', 'keep in the state whatever a later ledger needs'],
  memory: ['what a resident program remembers of earlier ledgers', 'keep in the state whatever a later ledger needs'],
  'read-cache': [
    'what a resident program remembers of an earlier state',
    'take values from the state in every read: ledgers run in another process, so no write renews this memory'
  ],
  sqlite: ['another version of SQLite', 'run one version on all validators'],
  'party-line': ['the order of party line messages', 'sort the messages by sender'],
  'processor-entropy': [
    'random bytes from the processor, most likely',
    'use a build that takes its bytes from /dev/urandom alone'
  ],
  timing: ['timing, or random numbers that depend on it', 'look for measured durations, races and temporary names']
} as const satisfies Record<string, [name: string, remedy: string]>

export type Cause = keyof typeof CAUSES

const USUAL: Cause[] = ['clock', 'random', 'map-order', 'pid', 'path', 'memory']
export const USUAL_CAUSES = USUAL.map((cause) => CAUSES[cause][0]).join(', ')

/** Patterns in differing values that suggest a cause. The first match counts. */
const PATTERNS: [Cause, RegExp][] = [
  ['path', /^\/[^/]+\//],
  ['clock', /\d\d:\d\d:\d\d|(?<![\w.])[12]\d{9}(\d{3}){0,3}(?!\w)/],
  ['address', /\b0x[0-9a-f]{8,12}\b/],
  ['random', /\b0\.\d{8}|[0-9a-f]{8}-[0-9a-f]{4}-4/]
]

/** Guesses from two values alone, because a node cannot vary the causes as `check` does. */
export function guessCause(words: readonly string[]): Cause | null {
  return PATTERNS.find(([, pattern]) => words.every((word) => pattern.test(word)))?.[0] ?? null
}
