/**
 * The file of the state in which an adapter keeps the times of all others. The tracer leaves this name out of
 * listings (src/contract/native/tracer/kept-times.c).
 */
export const TIMES_FILE = '.hp-times'
