/** Lets a second run of a ledger see another time, since two runs in a row may well read the same millisecond. */

/** More than a year, and no whole number of any unit, so that each field of a date changes. */
const SHIFT_MS = (((400 * 24 + 5) * 60 + 7) * 60 + 11) * 1000 + 13

type Replace = (owner: object, name: string, member: PropertyDescriptor) => void

function shiftDate(replace: Replace, now: () => number): void {
  const Real = Date
  const value = new Proxy(Real, {
    apply: () => new Real(now()).toString(),
    construct: (_, given, kind) => Reflect.construct(Real, given.length > 0 ? given : [now()], kind),
    get: (_, key) => (key === 'now' ? now : Reflect.get(Real, key))
  })
  replace(globalThis, 'Date', { value })
}

function shiftTemporal(replace: Replace): void {
  const { instant: realInstant, timeZoneId } = Temporal.Now
  const instant = () => realInstant().add({ milliseconds: SHIFT_MS })
  const zoned = (zone: Temporal.TimeZoneLike = timeZoneId()) => instant().toZonedDateTimeISO(zone)
  const clocks: Omit<typeof Temporal.Now, 'timeZoneId'> = {
    instant,
    zonedDateTimeISO: zoned,
    plainDateTimeISO: (zone) => zoned(zone).toPlainDateTime(),
    plainDateISO: (zone) => zoned(zone).toPlainDate(),
    plainTimeISO: (zone) => zoned(zone).toPlainTime()
  }
  for (const [name, value] of Object.entries(clocks)) replace(Temporal.Now, name, { value })
}

/** A formatter that is given no date reads the clock itself. */
function shiftFormatters(replace: Replace, now: () => number): void {
  const { prototype } = Intl.DateTimeFormat
  const real = Object.create(null, Object.getOwnPropertyDescriptors(prototype)) as Intl.DateTimeFormat
  replace(prototype, 'format', {
    get(this: Intl.DateTimeFormat) {
      const format = Reflect.get(real, 'format', this)
      return (date = now()) => format(date)
    }
  })
  replace(prototype, 'formatToParts', {
    value(this: Intl.DateTimeFormat, date = now()) {
      return real.formatToParts.call(this, date)
    }
  })
}

export async function withOtherClock<Result>(work: () => Promise<Result>): Promise<Result> {
  using restorers = new DisposableStack()
  const replace: Replace = (owner, name, member) => {
    const original = Object.getOwnPropertyDescriptor(owner, name) as PropertyDescriptor
    Object.defineProperty(owner, name, member)
    restorers.defer(() => void Object.defineProperty(owner, name, original))
  }
  const realNow = Date.now
  const now = (): number => realNow() + SHIFT_MS
  shiftDate(replace, now)
  // Node.js can be built without it.
  if ('Temporal' in globalThis) shiftTemporal(replace)
  shiftFormatters(replace, now)
  return await work()
}
