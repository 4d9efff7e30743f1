/** Lets a second run of a ledger see another time, since two runs in a row may well read the same millisecond. */

/** More than a year, and no whole number of any unit, so that each field of a date changes. */
const SHIFT_MS = (((400 * 24 + 5) * 60 + 7) * 60 + 11) * 1000 + 13

export async function withOtherClock<Result>(work: () => Promise<Result>): Promise<Result> {
  const Real = Date
  const now = (): number => Real.now() + SHIFT_MS
  globalThis.Date = new Proxy(Real, {
    apply: () => new Real(now()).toString(),
    construct: (_, given, kind) => Reflect.construct(Real, given.length > 0 ? given : [now()], kind),
    get: (_, key) => (key === 'now' ? now : Reflect.get(Real, key))
  })
  try {
    return await work()
  } finally {
    globalThis.Date = Real
  }
}
