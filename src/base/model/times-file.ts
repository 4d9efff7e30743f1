/**
 * The file of the state in which an adapter keeps the times of all others. The tracer leaves this name out of
 * listings (src/contract/native/tracer/kept-times.c).
 */
export const TIMES_FILE = '.hp-times'

/** The file in which the http adapter records how its server saves. The tracer hides it too. */
export const HABITS_FILE = '.hp-saves'

/** True for a path of the state whose change is not the program's. */
export const isAdapterRecord = (path: string): boolean => path === TIMES_FILE || path === HABITS_FILE
