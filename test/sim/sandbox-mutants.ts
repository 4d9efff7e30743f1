import { normalize } from 'node:path'
import type { UnitMutant } from './unit-mutants.js'

type Row = [name: string, file: string, from: string, to: string]

function caughtBy(test: string, rows: Row[]): UnitMutant[] {
  return rows.map(([name, file, from, to]) => ({
    name: `sandbox: ${name}`,
    replacements: [{ file: normalize(`contract/${file}`), from, to }],
    test: `test/unit/contract/${test}.test.ts`
  }))
}

const RUNTIMES = 'sandbox/runtimes.ts'

/** Faults in what a contract reaches of its log, of its runtime, and of the rest of the machine. */
export const SANDBOX_MUTANTS: UnitMutant[] = [
  ...caughtBy('log-pipe', [
    ['a contract gets its real log', 'run/supervisor.ts', '(spec, given, start)', '(spec, channels.fds, start)'],
    ['a flood fills the log', 'run/log-pipe.ts', 'this.#maxBytes = maxBytes', 'this.#maxBytes = 2 ** 30']
  ]),
  ...caughtBy('resident', [
    ['a new process goes unseen', 'sandbox/processes.ts', 'countNeighbours(init) === this.#listed.size', 'true']
  ]),
  ...caughtBy('host-files', [
    ['a watch ends at a symlink', '../system/path-watch.ts', '!entry?.isSymbolicLink()', 'true'],
    ['lost events count as none', '../system/path-watch.ts', 'isWhole && !isTouched', '!isTouched'],
    ['a path without a watch is trusted', 'sandbox/host-files.ts', '[...asked].filter(watchPath)', 'asked'],
    ['a watch stands for a listing', 'sandbox/host-files.ts', ' && question !== joinNames', '']
  ]),
  ...caughtBy('runtimes', [
    ['a home counts as an installation', RUNTIMES, '!isPersonal && ', ''],
    ['a library folder may lead to a home', RUNTIMES, ' && !holdsHome(path)', ''],
    ['the contract chooses its base Python', RUNTIMES, 'realPathOrNull(prefix) !== realDir', 'true'],
    ['a link in the state is followed', RUNTIMES, 'isInState(path, dir)', 'false'],
    ['a first line may step back from a link', RUNTIMES, 'STEPS_BACK.test(path)', 'false'],
    ["a link's target may step back from a link", RUNTIMES, 'STEPS_BACK.test(target)', 'false'],
    ["a program's own env chooses a file to show", 'sandbox/programs.ts', ' && !isOwn', ''],
    ["the node's files show among libraries", 'sandbox/layout.ts', '...doubles,', ''],
    ["Python's variables come before their wire version", 'run/python.ts', '>= WIRE.pythonVariables', '> 0']
  ])
]
