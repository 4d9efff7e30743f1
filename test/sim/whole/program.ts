import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { basename, join, relative } from 'node:path'
import { compileFunction } from 'node:vm'
import { build, type Plugin } from 'esbuild'
import { WIRE } from '../../../src/base/model/wire.ts'
import type { ContractError } from '../../../src/contract/errors.ts'
import type { budgetOf, RequestClock } from '../../../src/contract/run/marks.ts'
import type { ProposalPool } from '../../../src/engine/replication/driver/proposal-pool.ts'
import type { Executor } from '../../../src/engine/replication/execution/executor.ts'
import type { RequestError } from '../../../src/network/errors.ts'
import type { openNode } from '../../../src/node/node.ts'
import type { approve } from '../../../src/operator/membership.ts'
import type { checkClosedLedger } from '../../../src/storage/ledger/check.ts'
import { ROOT } from '../bundle.ts'
import { applyReplacements, type Replacement } from '../replacements.ts'
import { makeDebuggable } from './debuggable.ts'
import { TrackedAbortSignal } from './joined-signals.ts'
import { PACKAGES } from './packages.ts'
import { OLDER_WIRE } from './rollout-profile.ts'
import { runningProcess, runningWire } from './running.ts'
import { STAND_INS, watchExecutor, watchPool } from './stand-ins.ts'
import { GLOBALS, requireSystemModule } from './surroundings.ts'

interface Exports {
  openNode: typeof openNode
  checkClosedLedger: typeof checkClosedLedger
  Executor: typeof Executor
  ProposalPool: typeof ProposalPool
  ContractError: typeof ContractError
  RequestError: typeof RequestError
  approve: typeof approve
  budgetOf: typeof budgetOf
  RequestClock: typeof RequestClock
}

/** The sources of the node, which see only the clock, timers, disk, network and randomness of the running process. */
export interface Program extends Exports {
  /** Runs with the same hash used the same sources, so their seeds add up. */
  sourcesHash: string
  useSmallLimits(isSmall: boolean): void
}

const SOURCE = join(ROOT, 'src')
const ENTRY = `
  export { openNode } from './node/node.js'
  export { checkClosedLedger } from './storage/ledger/check.js'
  export { ContractError } from './contract/errors.js'
  export { RequestError } from './network/errors.js'
  export { approve } from './operator/membership.js'
  export { budgetOf, RequestClock } from './contract/run/marks.js'
  export { Executor } from './engine/replication/execution/executor.js'
  export { ProposalPool } from './engine/replication/driver/proposal-pool.js'`

/** Turns a constant into a variable that `useSmallLimits` sets. */
function lowerable(file: string, name: string, usual: string, small: number): Replacement {
  const to = `let ${name}; limitSetters.push((isSmall) => { ${name} = isSmall ? ${small} : ${usual} })`
  return { file, from: `const ${name} = ${usual}`, to }
}

const SMALL_LIMITS = [
  lowerable('engine/replication/driver/journal.ts', 'RESET_BYTES', '4 * 1024 * 1024', 300),
  lowerable('storage/state/snapshot/journal-limit.ts', 'JOURNAL_BYTES_MAX', '64 * 1024 * 1024', 1500),
  lowerable('storage/state/tree/changes.ts', 'INLINE_BYTES_MAX', '8 * 1024 * 1024', 100)
]

/** An older release is simulated by these sources with a lower newest version, which all peers then accept. */
const OLDER_RELEASES: Replacement[] = [
  {
    file: 'base/model/wire.ts',
    from: `newest: ${WIRE.newest},`,
    to: `get newest() { return runningWire() ?? ${WIRE.newest} },`
  },
  { file: 'base/model/wire.ts', from: `oldestPeer: ${WIRE.oldestPeer},`, to: `oldestPeer: ${OLDER_WIRE},` }
]

/** limits.ts counts the collections of all parts. A hook for that in src would let any layer reach into the engine. */
const COUNTED_PARTS: Replacement = {
  file: 'engine/replication/open.ts',
  from: '{ ...engine, servePeers',
  to: '{ ...engine, debugCollections: () => parts, servePeers'
}

/** The node logs this whenever the check before an execution finds another state than it expects. */
export const STATE_CHECK_FIRED = 'the check before an execution has found a wrong state'
const REPORTED_STATE_CHECK: Replacement = {
  file: 'engine/replication/execution/state-repair.ts',
  from: 'isChanged = await state.undoOutsideChanges(root)',
  to: `const report = () => this.#options.log.warn('${STATE_CHECK_FIRED}')
    isChanged = await state.undoOutsideChanges(root).catch((error) => {
      if (isStateError(error, 'snapshot-damaged')) report()
      throw error
    })
    if (isChanged) report()`
}

const drawFraction = (): number => runningProcess().machine.random.fraction()

let unchanged: Promise<Program> | undefined

/** @param faults their files are relative to src */
export function loadProgram(faults: readonly Replacement[] = []): Promise<Program> {
  if (faults.length > 0) return createProgram(faults)
  unchanged ??= createProgram([])
  return unchanged
}

async function createProgram(faults: readonly Replacement[]): Promise<Program> {
  const changes = [...faults, ...SMALL_LIMITS, ...OLDER_RELEASES, COUNTED_PARTS, REPORTED_STATE_CHECK]
  const code = await compile(applyReplacements('src', changes))
  const limitSetters: ((isSmall: boolean) => void)[] = []
  const module = { exports: {} as Exports }
  const hooks = { limitSetters, runningWire, drawFraction }
  const scope = { ...GLOBALS, ...hooks, AbortSignal: TrackedAbortSignal, module, require: requireModule }
  compileFunction(`'use strict';${code}`, Object.keys(scope), { filename: 'simulated-node' })(...Object.values(scope))
  watchExecutor(module.exports.Executor)
  watchPool(module.exports.ProposalPool)
  return {
    ...module.exports,
    sourcesHash: createHash('sha256').update(code).digest('hex').slice(0, 12),
    useSmallLimits: (isSmall) => {
      for (const set of limitSetters) set(isSmall)
    }
  }
}

async function compile(changed: ReadonlyMap<string, string>): Promise<string> {
  const moved = [...STAND_INS.keys()].find((name) => !existsSync(join(SOURCE, `${name}.ts`)))
  if (moved !== undefined) throw new Error(`the stand-in ${moved} replaces no file of src: follow its move`)
  const filter = new RegExp(`/(${[...STAND_INS.keys()].map((name) => basename(name)).join('|')})\\.ts$`)
  const simulated: Plugin = {
    name: 'simulated',
    setup: ({ onResolve, onLoad }) => {
      onResolve({ filter }, ({ path, resolveDir }) => {
        const name = relative(SOURCE, join(resolveDir, path)).replace(/\.ts$/, '')
        return STAND_INS.has(name) ? { path: name, external: true } : null
      })
      onLoad({ filter: /\.ts$/ }, ({ path }) => ({
        contents: makeDebuggable(changed.get(relative(SOURCE, path)) ?? readFileSync(path, 'utf8')),
        loader: 'ts'
      }))
    }
  }
  const { outputFiles } = await build({
    stdin: { contents: ENTRY, resolveDir: SOURCE },
    absWorkingDir: ROOT,
    bundle: true,
    platform: 'node',
    packages: 'external',
    supported: { 'dynamic-import': false },
    define: { 'Math.random': 'drawFraction' },
    plugins: [simulated],
    write: false,
    logLevel: 'error'
  })
  return outputFiles[0]?.text ?? ''
}

function requireModule(name: string): unknown {
  return STAND_INS.get(name) ?? PACKAGES.get(name) ?? requireSystemModule(name)
}
