import { isDeepStrictEqual } from 'node:util'
import type { Hash } from '../../../src/base/model/index.ts'
import { WIRE, wireOf } from '../../../src/base/model/wire.ts'
import { ORIGINAL_PROGRAM } from '../../../src/consensus/approvals.ts'
import type { Execution } from '../../../src/contract/index.ts'
import type { Random } from '../random.ts'
import { filesBelow } from './audit.ts'
import type { Program } from './program.ts'
import { findDifference, makeProgram, type SimProgram, writeProgram } from './programs.ts'
import type { Stage } from './stage.ts'
import { TrialChecks } from './trial-checks.ts'
import { DIR, type WholeNode } from './whole-node.ts'

/** An operator whose command has failed, or whose node was down, tries again about this often. */
const AGAIN_MS = 150
const BROKEN_EVERY = 3

/**
 * The operators deploy programs as the command does: the files go to one node, and each operator approves the hash at
 * its own. After the faults they deploy one more, which must come to run everywhere.
 */
export class Deploys {
  readonly #stage: Stage
  readonly #random: Random
  readonly #submit: Program['approve']
  readonly #programs = new Map<Hash, SimProgram>()
  #wanted: SimProgram
  /** The nodes whose operators have the files of the wanted program. */
  #bearers: readonly WholeNode[] = []
  #isLast = false
  /** The commands under way, each by its node's life and its program. A slow one does not hold up the next deploy. */
  readonly #busy = new Set<string>()
  /** The program with which each node has executed last. */
  readonly #ran = new Map<WholeNode, Hash>()
  #refusal = 'none'
  readonly #trials: TrialChecks
  /** The nodes whose operators have approved the wanted program. Nobody approves a broken one twice. */
  #approvers = new Set<WholeNode>()

  constructor(stage: Stage, random: Random, { approve }: Program) {
    this.#stage = stage
    this.#random = random
    this.#submit = approve
    this.#trials = new TrialChecks(stage)
    this.#wanted = this.#make()
    if (!this.#isOn) return
    for (const { machine } of stage.nodes) {
      writeProgram(machine.files, DIR, this.#wanted)
      machine.files.syncAll()
    }
  }

  get #isOn(): boolean {
    return this.#stage.profile.deployEveryMs > 0 && this.#stage.profile.isHotPocket !== true
  }

  get #honest(): WholeNode[] {
    return (this.#stage.healed ?? this.#stage.nodes).filter((node) => !this.#stage.isLiar(node))
  }

  begin(): void {
    if (!this.#isOn) return
    const stage = this.#stage
    stage.every(stage.profile.deployEveryMs, () => {
      if (stage.healed !== null) return
      const known = [...this.#programs.values()]
      const isBack = stage.checks.config.program !== undefined && this.#random.chance(0.6)
      if (isBack) this.#choose(this.#random.pick(this.#random.chance(0.5) ? known.slice(0, 1) : known))
      else this.#choose(this.#make())
    })
    stage.every(AGAIN_MS, () => {
      this.#trials.check()
      if (stage.healed !== null && !this.#isLast) {
        this.#isLast = true
        this.#choose(this.#make())
      }
      for (const node of stage.nodes) if (this.#random.chance(0.7)) this.#approve(node)
    })
  }

  /** Says what is left to do, or returns null once every node has executed with the last program. */
  get open(): string | null {
    if (!this.#isOn) return null
    if (!this.#isLast) return 'the last deploy has not begun'
    const { hash, name } = this.#wanted
    const { config } = this.#stage.checks
    if (config.program !== hash || config.fallback !== undefined)
      return `${name} is not in force; last refusal: ${this.#refusal}`
    const late = this.#honest.find((node) => this.#ran.get(node) !== hash)
    return late === undefined ? null : `${late.name} does not run ${name}: ${late.node?.programs.problem}`
  }

  /** An execution has the command and exactly the files of the program that its ledger names. */
  checkExecution(node: WholeNode, execution: Execution): void {
    const { checks, marks } = this.#stage
    const { seq } = execution
    if (this.#trials.isBroken(execution.program?.hash ?? ORIGINAL_PROGRAM)) checks.givenUp(seq)
    if (!this.#isOn || !checks.chain.has(seq)) return
    const hash = checks.configAt(seq + 1).program ?? ORIGINAL_PROGRAM
    const problem = findProblem(node, execution, this.#programs.get(hash))
    if (problem !== null) checks.fail('program', `${node.name} executes ledger ${seq} with ${problem}`)
    if (hash !== (this.#ran.get(node) ?? ORIGINAL_PROGRAM)) {
      marks.add(hash === ORIGINAL_PROGRAM ? 'original program back' : 'program switched')
    }
    this.#ran.set(node, hash)
  }

  #make(): SimProgram {
    const number = this.#programs.size
    const hasTrials = wireOf(this.#stage.checks.config) >= WIRE.trials
    const isBroken = hasTrials && !this.#isLast && number % BROKEN_EVERY === 2
    const program = makeProgram(number, number > 0 && this.#random.chance(0.15), isBroken)
    if (isBroken) this.#trials.noteBroken(program.hash)
    this.#programs.set(program.hash, program)
    return program
  }

  /** Liars get the files too, so that they have something to spoil. */
  #choose(program: SimProgram): void {
    const stage = this.#stage
    stage.note(`operators deploy ${program.name}`)
    this.#wanted = program
    this.#approvers = new Set()
    this.#bearers = [this.#random.pick(this.#honest), ...stage.nodes.filter((node) => stage.isLiar(node))]
  }

  #approve(of: WholeNode): void {
    const { node, lives } = of
    if (node === null || !of.isUp || of.isStopping) return
    const program = this.#wanted
    const { hash, manifest } = program
    const name = `${of.name} ${lives} ${hash}`
    const approved = of.run(() => node.approvals.own).find((approval) => approval.kind === 'program')?.hash
    if ((approved ?? node.chain.agreed.program ?? ORIGINAL_PROGRAM) === hash || this.#busy.has(name)) return
    const approvers = this.#approvers
    if (this.#trials.isBroken(hash) && approvers.has(of)) return
    this.#busy.add(name)
    const command = async (): Promise<void> => {
      if (this.#bearers.includes(of) && hash !== ORIGINAL_PROGRAM) {
        await node.programs.store.add(manifest, async (root) => writeProgram(of.machine.files, root, program))
      }
      this.#trials.noteApproval(hash)
      await this.#submit(node, { wish: { kind: 'program', hash } })
      approvers.add(of)
    }
    void of.run(() =>
      command()
        .catch((error: Error) => {
          this.#refusal = error.message
          this.#stage.note(`the deploy at ${of.name} fails: ${error.message}`)
        })
        .finally(() => this.#busy.delete(name))
    )
  }
}

function findProblem(node: WholeNode, { program: given }: Execution, due: SimProgram | undefined): string | null {
  if (due === undefined) return 'a program that no operator has approved'
  const { binary, args } = due.manifest
  const command = due.hash === ORIGINAL_PROGRAM ? undefined : { hash: due.hash, binary, args }
  if (!isDeepStrictEqual(given, command)) return `another command than that of ${due.name}`
  const path = findDifference(filesBelow(node, `${DIR}/bin`), due)
  return path === null ? null : `another ${path} than that of ${due.name}`
}
