import { affects } from '../../test/helpers/areas.ts'
import type { Step } from './runner.ts'

/** A step, which by default depends on what test/helpers/areas.ts says of its name and of the files in its command. */
export type Plan = Omit<Step, 'dependsOn'> & Partial<Pick<Step, 'dependsOn'>>

export function toStep(plan: Plan): Step {
  const entries = [...(plan.command.match(/\b(?:test|scripts)\/\S+\.ts\b/g) ?? [])]
  if (plan.command.includes('vitest run')) entries.push('vitest.config.ts')
  return { dependsOn: (file) => affects(file, { name: `step:${plan.name}`, entries }), ...plan }
}
