/**
 * Tracks which simulated process is running. All processes share one instance of the node's modules, because several
 * instances of each class would defeat V8's inline caches. Timers, clocks and files ask here whom they serve.
 */
import { promiseHooks } from 'node:v8'
import type { SimProcess } from './sim-process.ts'

const OWNER = Symbol('process')
type Owned = Promise<unknown> & { [OWNER]?: SimProcess | undefined }

let current: SimProcess | undefined

export function runningProcess(): SimProcess {
  if (current === undefined) throw new Error('the simulator has called into a node without runIn')
  return current
}

/** Outside a process, as while the modules load, there is none. */
export function runningWire(): number | undefined {
  return current?.wire
}

/** Every call from the simulator into a node goes through this. Whatever the call awaits continues in the same process. */
export function runIn<T>(process: SimProcess | undefined, call: () => T): T {
  const outer = current
  current = process
  try {
    return call()
  } finally {
    current = outer
  }
}

/** Carries the running process across promises until the returned function is called. AsyncLocalStorage costs far more. */
export function followPromises(): () => void {
  return promiseHooks.createHook(HOOKS) as () => void
}

const HOOKS = {
  init: (promise: Owned): void => {
    promise[OWNER] = current
  },
  before: (promise: Owned): void => {
    current = promise[OWNER]
  }
}
