import type { UnitMutant } from './unit-mutants.js'

function caughtBy(test: string, file: string, rows: [name: string, from: string, to: string][]): UnitMutant[] {
  return rows.map(([name, from, to]) => ({ name: `process: ${name}`, replacements: [{ file, from, to }], test }))
}

const START_UP_TEST = 'test/unit/cli/start-up.test.ts'

/** Faults in the guard against signals, in the cache of compiled code, and in following logrotate. */
export const PROCESS_MUTANTS: UnitMutant[] = [
  ...caughtBy(START_UP_TEST, 'cli/start/guard-signals.cts', [
    ['SIGUSR1 opens the debugger', ".on('SIGUSR1', ignore)", ''],
    ['an early debugger stays open', 'inspector.close()', 'return'],
    ['an early debugger opens again', 'setImmediate(', 'process.nextTick('],
    ['SIGQUIT writes a core file', "['SIGQUIT', 'SIGXCPU']", "['SIGXCPU']"],
    ['SIGHUP ends a node under nohup', "process.on('SIGHUP', ignore)", 'ignore()']
  ]),
  ...caughtBy(START_UP_TEST, 'cli/start/compiled.cts', [
    ['releases of Node.js share a cache', '[process.versions, ', '['],
    ['builds of Node.js share a cache', 'process.arch, build,', 'process.arch,'],
    ['a bad cache is never replaced', ' && stamp !== stamps.get(folder)', ''],
    ['the newest cache is evicted', ' && name !== newest', '']
  ]),
  ...caughtBy('test/unit/log-rotation.test.ts', 'contract/log-files.ts', [
    ['a renamed log is written on', ' && !this.#isRenamed(file)', ''],
    ['a renamed log is rotated again', 'if (isInPlace) this.#rotate()', 'this.#rotate()']
  ])
]
