/**
 * Keeps a migration from being skipped or repeated.
 *
 * A count decides which steps are new. So a new step in the place of an old one would be skipped, and an old one that is
 * pushed to the end would run again. The state therefore describes each step that has run: by a checksum of its text, and
 * a function also by a fingerprint, which outlasts a bundler's renaming (step-outline.ts). step-tokens.ts finds the finer
 * edits. protocols/key-value.md has the formats.
 *
 * - A step has moved if a new step is most like it, and more so than the one in its place. So a step may be listed twice.
 * - A moved or edited step fails the ledger. A new step accepts all edits by deleting the checksums.
 * - What an accepted step was before stays valid in its place, so that an earlier program can be deployed again.
 * - The files are agreed state, so they depend on nothing but the program's text.
 * - Older libraries keep only the checksums. A fingerprint counts only beside the checksum with which it was written.
 * - A step that ran under a library without checksums gets the one that it has now.
 */
import type { ServeOptions } from './api.ts'
import { fs, loadBuiltin } from './builtins.ts'
import { readIfThere } from './state-files.ts'
import { haveOneMaker } from './step-maker.ts'
import { listEarlierTexts, outlineStep } from './step-outline.ts'
import { checkTokens, sumTokensOfFunction, sumTokensOfSql } from './step-tokens.ts'

type Steps = NonNullable<ServeOptions['migrations']>

/** A migration has failed, or must not run. Only the message is printed, because the step's own error is already in the log. */
export class MigrationFailure extends Error {}

const SUMS = 'state/migrations.sums'
const FINGERPRINTS_FILE = 'state/migrations.fingerprints'
const EARLIER_FILE = 'state/migrations.earlier'
const ACCEPTING_STEP = `() => process.getBuiltinModule('fs').rmSync('${SUMS}', { force: true })`
/** The library for Python writes this for a step whose source it cannot find. It also stands for no fingerprint. */
const UNKNOWN = '-'
/** What a formatter may change does not count. */
const SQL_LAYOUT = /[ \t\r\n]/g
const CODE_LAYOUT = /[ \t\r\n;,'"]/g

/** The distance from `DAY2` to `DAY3`. A bundler may have done that, but it is more often another name. */
const DOUBTFUL_DISTANCE = 1_000_000
/** The same in a step that has no string, such as a call of `upgrade3`. Its names are all that it says, so it is another. */
const OTHER_STEP_DISTANCE = DOUBTFUL_DISTANCE ** 2
/** A minifier leaves no space before a function's body. Of a bound function, only its short name is known. */
const MINIFIED = /^[^\n{]*?(?:\S=>\S|\)\{)|^bound [\w$]{1,2}$/

/** An ending may be a whole short name, such as `v2`. */
function distanceOfEndings(then: string, now: string, source: string): number {
  if (then === now) return 0
  const [[stem, old], [newStem, number]] = [splitEnding(then), splitEnding(now)]
  // A minifier deals out its names anew in each build, so another step may have got this one's.
  if (stem !== newStem) return MINIFIED.test(source) ? 0 : 1
  if (old === '' || number === '' || (old + number).includes('%24')) return 1
  // Where two branches have each added an `upgrade3`, esbuild makes `upgrade32` of one.
  const isAppended = number.slice(0, -1) === old && /[2-9]$/.test(number)
  return isAppended || /['"`]/.test(source) ? DOUBTFUL_DISTANCE : OTHER_STEP_DISTANCE
}

function splitEnding(ending: string): [stem: string, number: string] {
  const at = ending.search(/(?:%24|\d)*$/)
  return [ending.slice(0, at), ending.slice(at)]
}

/** What the state holds of a step that has run. */
interface RanStep {
  sum: string
  /** The checksum of the outline's text, and then its endings, with commas between them. */
  fingerprint: string
}

const sumOfStepText = (text: string, layout = CODE_LAYOUT): string =>
  loadBuiltin('node:crypto').createHash('sha256').update(text.replace(layout, '')).digest('hex').slice(0, 16)

class ListedStep {
  /** A resident program describes each step once. */
  static readonly #known = new Map<Steps[number], ListedStep>()
  readonly sum: string
  readonly tokenSum: string
  /** The checksum of SQL after an editor has added or removed a byte order mark. */
  readonly #otherSum: string | undefined
  readonly #source: string | null
  readonly #isBound: boolean
  #fingerprint: string | undefined
  #earlierSums: string[] | undefined

  static of(step: Steps[number]): ListedStep {
    return ListedStep.#known.getOrInsertComputed(step, () => new ListedStep(step))
  }

  constructor(step: Steps[number]) {
    const text = String(step)
    this.sum = sumOfStepText(text, typeof step === 'string' ? SQL_LAYOUT : CODE_LAYOUT)
    // All bound functions have one text.
    this.#isBound = typeof step !== 'string' && /\[native code]\s*}$/.test(text)
    this.#source = typeof step === 'string' ? null : this.#isBound ? step.name : text
    this.tokenSum = this.#source === null ? sumTokensOfSql(text) : sumTokensOfFunction(this.#source)
    if (this.#source === null)
      this.#otherSum = sumOfStepText(text.startsWith('\ufeff') ? text.slice(1) : `\ufeff${text}`, SQL_LAYOUT)
  }

  get fingerprint(): string {
    if (this.#source === null) return UNKNOWN
    if (this.#fingerprint === undefined) {
      const { text, endings } = outlineStep(this.#source)
      this.#fingerprint = [sumOfStepText(text), ...endings].join()
    }
    return this.#fingerprint
  }

  /** Counts the names in which this step differs from one that has run. Any other difference gives Infinity. */
  distanceTo({ sum, fingerprint }: RanStep): number {
    if (fingerprint !== UNKNOWN) {
      const [then, now] = [fingerprint.split(','), this.fingerprint.split(',')]
      if (then[0] === now[0])
        return then.reduce(
          (total, ending, at) => total + distanceOfEndings(ending, now[at] ?? '', this.#source ?? ''),
          0
        )
    }
    if (sum === this.sum || sum === this.#otherSum) return fingerprint === UNKNOWN ? 0 : OTHER_STEP_DISTANCE
    if (fingerprint !== UNKNOWN || this.#source === null) return Infinity
    this.#earlierSums ??= listEarlierTexts(this.#source).map((text) => sumOfStepText(text))
    return this.#earlierSums.includes(sum) ? 1 : Infinity
  }

  isEditOf(ran: RanStep): boolean {
    // The checksum of a bound function says nothing.
    if (ran.sum === UNKNOWN || (ran.sum === this.sum && !this.#isBound)) return false
    return this.distanceTo(ran) >= DOUBTFUL_DISTANCE
  }
}

function readRanSteps(done: number | undefined): { ran: RanStep[]; sums: string; fingerprints: string } {
  const sums = readIfThere(SUMS) ?? ''
  const fingerprints = readIfThere(FINGERPRINTS_FILE) ?? ''
  const lines = fingerprints.split('\n')
  const ran = sums
    .split('\n')
    .slice(0, -1)
    .slice(0, done)
    .map((sum, at) => ({
      sum,
      fingerprint: lines[at]?.startsWith(`${sum} `) ? lines[at].slice(sum.length + 1) : UNKNOWN
    }))
  return { ran, sums, fingerprints }
}

/** Returns the numbers of the listed steps in their right order, such as "1-4, 6, 5", or null if an old one is missing. */
function findOrderOfSteps(ran: RanStep[], listed: ListedStep[]): string | null {
  const left = [...listed.keys()]
  const order: number[] = []
  for (const old of ran) {
    const distances = left.map((at) => (listed[at] as ListedStep).distanceTo(old))
    const least = Math.min(...distances)
    if (least >= DOUBTFUL_DISTANCE) return null
    order.push(...left.splice(distances.indexOf(least), 1))
  }
  const runs: [first: number, last: number][] = []
  for (const at of [...order, ...left]) {
    const run = runs.at(-1)
    if (run?.[1] === at) run[1]++
    else runs.push([at + 1, at + 1])
  }
  return runs.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(', ')
}

/** Says why the steps after the first `done` must not run, or returns null. */
function findMovedMigration(ran: RanStep[], listed: ListedStep[], done: number): string | null {
  for (const [place, old] of ran.entries()) {
    const inPlace = (listed[place] as ListedStep).distanceTo(old)
    if (inPlace === 0) continue
    const distances = listed.map((step) => step.distanceTo(old))
    const least = Math.min(...distances)
    const moved = least < Math.min(inPlace, OTHER_STEP_DISTANCE) ? distances.indexOf(least, done) : -1
    if (moved < 0) continue
    const order = ran.length === done ? findOrderOfSteps(ran, listed) : null
    const remedy =
      order === null
        ? 'list the steps that have run first, as they were, and new ones after them'
        : `new steps belong at the end, so list the present steps in the order ${order}`
    const verdict = least < DOUBTFUL_DISTANCE ? 'has already run' : 'may have run under other names'
    return `migration ${moved + 1} ${verdict} as migration ${place + 1}, so no step is run: ${remedy}`
  }
  return null
}

/** Says why a new step could be mistaken for another, or returns null. */
function findLookAlike(steps: Steps, done: number): string | null {
  for (const [at, step] of steps.entries()) {
    if (at < done || typeof step === 'string') continue
    const { fingerprint } = ListedStep.of(step)
    const other = steps.findIndex(
      (each) =>
        each !== step &&
        typeof each !== 'string' &&
        ListedStep.of(each).fingerprint === fingerprint &&
        haveOneMaker(each, step)
    )
    if (other < 0) continue
    const remedy = "list its SQL, or write it out, as in (ledger) => addColumn('note')(ledger)"
    return `migration ${at + 1} cannot be told from migration ${other + 1}, because one function has made both, so no step is run: ${remedy}`
  }
  return null
}

const readEarlierLines = (): string[] => (readIfThere(EARLIER_FILE) ?? '').split('\n').slice(0, -1)

function readEarlierSteps(place: number): RanStep[] {
  return readEarlierLines().flatMap((line) => {
    const [number, sum = '', fingerprint = UNKNOWN] = line.split(' ')
    return number === `${place + 1}` ? { sum, fingerprint } : []
  })
}

/** Call this before the steps after the first `done` run. Throws MigrationFailure if they must not. */
export function prepareMigrations(steps: Steps, done: number): void {
  const { ran } = readRanSteps(done)
  const listed = steps.map(ListedStep.of)
  const obstacle = findMovedMigration(ran, listed, done) ?? findLookAlike(steps, done)
  if (obstacle !== null) throw new MigrationFailure(obstacle)
  // Unless a step accepts these edits, the ledger fails, and the lines go with it.
  const edited = ran.flatMap((old, at) => (listed[at]?.isEditOf(old) ? `${at + 1} ${old.sum} ${old.fingerprint}` : []))
  if (edited.length === 0) return
  fs.writeFileSync(EARLIER_FILE, `${[...new Set([...readEarlierLines(), ...edited])].join('\n')}\n`, 'latin1')
}

function describeEdits(numbers: number[]): string {
  const which = numbers.length === 1 ? `migration ${numbers[0]} is` : `migrations ${numbers.join(', ')} are`
  const remedy = 'list the steps that have run first, as they were, and new ones after them'
  return `${which} not what ran in that place, and would be skipped: ${remedy}. If an edit is harmless, accept it with this step at the end: ${ACCEPTING_STEP}`
}

/**
 * Records the steps that are not yet described, and returns the warnings for the log, where the node looks for them.
 * Throws MigrationFailure for an edit. It is called after the migrations, so that a step can accept the edits before it.
 *
 * @param done how many steps had run before this ledger; a program without migrations does not read their count
 */
export function checkMigrations(steps: Steps, done: number | undefined): string[] {
  const { ran, ...stored } = readRanSteps(done)
  const listed = steps.map(ListedStep.of)
  const tokenSums = listed.map((step) => step.tokenSum)
  const finelyEdited = checkTokens(tokenSums, ran.length)
  const edited = ran.flatMap((old, at) => {
    const isEdit = (each: RanStep) => listed[at]?.isEditOf(each) === true
    return finelyEdited.includes(at) || (isEdit(old) && readEarlierSteps(at).every(isEdit)) ? at + 1 : []
  })
  if (edited.length > 0) throw new MigrationFailure(describeEdits(edited))
  // A shorter list skips nothing. It is that of an earlier program.
  const warnings =
    ran.length > steps.length ? [`migration ${steps.length + 1} has run, but this program does not list it`] : []
  for (const [at, step] of listed.entries()) {
    const old = ran[at] ?? { sum: step.sum, fingerprint: UNKNOWN }
    if (old.fingerprint === UNKNOWN && step.distanceTo(old) < Infinity) old.fingerprint = step.fingerprint
    ran[at] = old
  }
  const sums = ran.map(({ sum }) => `${sum}\n`).join('')
  const isNeeded = ran.some(({ fingerprint }) => fingerprint !== UNKNOWN)
  const fingerprints = isNeeded ? ran.map(({ sum, fingerprint }) => `${sum} ${fingerprint}\n`).join('') : ''
  if (sums !== stored.sums) fs.writeFileSync(SUMS, sums, 'latin1')
  if (fingerprints !== stored.fingerprints) fs.writeFileSync(FINGERPRINTS_FILE, fingerprints, 'latin1')
  return warnings
}
