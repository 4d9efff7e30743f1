import { affects } from '../../test/helpers/areas.ts'
import type { Need } from './needs.ts'

/** One entry of the queue: a long test file, or a script. */
export interface Step {
  name: string
  /** For bash. `$SCRATCH` is an empty folder that is removed afterwards, and `$SEED` is the run's seed. */
  command: string
  /** Whether a change of this file voids the step's result. */
  dependsOn(file: string): boolean
  /** Nothing runs beside it, and it comes before or after all the steps that share the machine. */
  alone?: 'first' | 'last'
  needs?: Need[]
}

/** Makes a step that depends on what test/helpers/areas.ts says of its name and of the files in its command. */
export function scriptStep(name: string, command: string, ...needs: Need[]): Step {
  const entries = [...(command.match(/\b(?:test|scripts)\/\S+\.ts\b/g) ?? [])]
  if (command.includes('vitest run')) entries.push('vitest.config.ts')
  return { name, command, needs, dependsOn: (file) => affects(file, { name: `step:${name}`, entries }) }
}

/** The queue gives a step one share of the ports, which is enough for one worker. */
export const VITEST = 'VITEST_MAX_WORKERS=1 vitest run'

/** Finds the steps that a word on the command line means: by a name, by a part of names, or by a path that affects them. */
export function findSteps(word: string, steps: Step[]): Step[] {
  if (word.startsWith('src/')) {
    const file = /\.\w+$/.test(word) ? word : word.replace(/\/?$/, '/')
    return steps.filter((step) => step.alone !== 'first' && step.dependsOn(file))
  }
  const part = word.replace(/^test\/|\.test\.ts$|\/$/g, '')
  const exact = steps.filter(({ name }) => name === part)
  return exact.length > 0
    ? exact
    : steps.filter(({ name }) => new RegExp(`(^|/)${RegExp.escape(part)}($|[/-])`).test(name))
}
