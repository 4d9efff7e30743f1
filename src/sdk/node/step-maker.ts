/**
 * Tells two closures of one function from two functions that are written alike. Their text is the same in both cases,
 * but only closures may do different things. The language does not say where a function stands, so the inspector is asked.
 */
import { loadBuiltin } from './builtins.ts'

const ASKED_STEP = 'hp-p2p asked step'

/** Returns the place of a function's text in the program. A bound function has none. */
function locateStep(step: object): string | undefined {
  // The inspector evaluates in the main context, and a test runner may have loaded this library into another.
  const main: Record<string, unknown> = loadBuiltin('node:vm').runInThisContext('globalThis')
  const session = new (loadBuiltin('node:inspector').Session)()
  let place: string | undefined
  main[ASKED_STEP] = step
  session.connect()
  // A session within the thread answers at once.
  session.post('Runtime.evaluate', { expression: `globalThis['${ASKED_STEP}']` }, (_, { result }) =>
    session.post('Runtime.getProperties', { objectId: result.objectId ?? '' }, (_, { internalProperties }) => {
      place = JSON.stringify(internalProperties?.find(({ name }) => name === '[[FunctionLocation]]')?.value?.value)
    })
  )
  session.disconnect()
  delete main[ASKED_STEP]
  return place
}

export const haveOneMaker = (one: object, other: object): boolean => locateStep(one) === locateStep(other)
