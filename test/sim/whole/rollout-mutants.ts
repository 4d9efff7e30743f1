import { QUIET, type WholeMutant } from './mutant-profiles.ts'
import type { WholeProfile } from './profile.ts'
import { OLDER_WIRE } from './rollout-profile.ts'

type Override = Partial<WholeProfile>

const SHORT: Override = { ...QUIET, isHotPocket: false, inputEveryMs: 100, faultMs: 3000 }
const DEPLOYING: Override = { ...SHORT, deployEveryMs: 300, requestLossRate: 0 }
const CRASHING: Override = { ...DEPLOYING, crashEveryMs: 300, crashOnIoRate: 0.01, downMs: 10, powerShare: 1 }
const FROM_LAST: Override = { ...SHORT, firstWire: OLDER_WIRE, updateEveryMs: 300 }

const STORE = 'governance/deploy/store.ts'
const UPGRADE = 'governance/wire-upgrade.ts'
const TRIAL = 'consensus/trial.ts'

const trial = (name: string, file: string, from: string, to: string): WholeMutant => ({
  name: `trial: ${name}`,
  replacements: [{ file, from, to }],
  expected: ['program'],
  override: { ...DEPLOYING, inputEveryMs: 30 }
})

/** Faults in deploys, and in running beside older releases. */
export const ROLLOUT_MUTANTS: WholeMutant[] = [
  {
    name: 'deploy: the first program stays in bin/',
    replacements: [
      { file: 'governance/deploy/programs.ts', from: ' || this.#installed.program?.hash !== hash', to: '' }
    ],
    expected: ['program'],
    override: DEPLOYING
  },
  {
    name: 'deploy: files of the last program stay in bin/',
    replacements: [{ file: STORE, from: 'await emptyFolder(bin)', to: '' }],
    expected: ['program'],
    override: DEPLOYING
  },
  {
    name: 'deploy: after a crash, bin/ is trusted by its command',
    replacements: [
      {
        file: STORE,
        from: 'if (changed === null) return',
        to: 'if ((await describeFiles(this.#dir).catch(() => []))[0]?.hash === manifest.files[0]?.hash) return\nif (changed === null) return'
      }
    ],
    expected: ['program'],
    override: CRASHING
  },
  {
    name: 'deploy: the original program is not synced before it counts again',
    replacements: [{ file: STORE, from: 'await syncFolder(bin)', to: '' }],
    expected: ['program'],
    override: { ...CRASHING, n: 1, quorum: 1, deployEveryMs: 150, faultMs: 6000, faultLedgers: 200 }
  },
  {
    name: 'deploy: files from a liar are believed',
    replacements: [
      { file: 'governance/join/fetch-files.ts', from: 'blake3Hex(content) !== hash', to: 'false' },
      { file: 'governance/join/fetch-files.ts', from: "hasher.digest().toString('hex') !== file.hash", to: 'false' },
      { file: STORE, from: '!(await holds(draft, manifest))', to: 'false' }
    ],
    expected: ['program'],
    override: { ...DEPLOYING, byzantine: 1 }
  },
  trial('a failed program stays', TRIAL, 'hasFailed ? inForce.fallback : inForce.program', 'inForce.program'),
  trial('the original returns, whatever ran before', TRIAL, 'inForce.program ?? ORIGINAL_PROGRAM', 'ORIGINAL_PROGRAM'),
  trial('it takes inputs', 'consensus/close-ledger.ts', 'proposer } = isOnTrial(changed)', 'proposer } = false'),
  trial('it is skipped after a ledger with inputs', 'engine/run/run.ts', ' || isOnTrial(config)', ''),
  {
    name: 'update: the version rises without an old validator',
    replacements: [
      { file: UPGRADE, from: '(others).map((key) => this.#versionOf(key))', to: '(others).map(() => WIRE.newest)' }
    ],
    expected: ['wire'],
    override: FROM_LAST
  },
  {
    name: 'update: the version never rises',
    replacements: [{ file: UPGRADE, from: "[{ kind: 'wire', version: common }]", to: '[]' }],
    expected: ['no-progress'],
    override: { ...FROM_LAST, n: 1, quorum: 1, roundtimeMs: 1000, inputEveryMs: 5000 }
  }
]
