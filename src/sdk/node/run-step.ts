/** Runs one migration. A step runs only once, so it fails wherever a part of it would be left out without an error. */
import type { Ledger, ServeOptions } from './api.ts'
import { loadBuiltin } from './builtins.ts'

type Step = NonNullable<ServeOptions['migrations']>[number]

export async function runStep(step: Step, ledger: Ledger): Promise<void> {
  if (typeof step === 'string') {
    ledger.db.exec(step)
    return
  }
  const result: unknown = await step(ledger)
  if (result instanceof Error) throw result
  if (loadBuiltin('node:util').types.isGeneratorObject(result))
    throw new TypeError('a generator would never run: define the step without `*`')
}
