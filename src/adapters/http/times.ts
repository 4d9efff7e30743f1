/**
 * Hides the times in stored data, so that a session that was merely prolonged, or a user who was "last seen" just now,
 * compares as unchanged. A number counts as a time only if it lies near the present.
 */

/** Browsers keep no cookie for longer than 400 days. */
const NEAR_SECONDS = 400 * 86_400
const PER_SECOND = [1, 1e3, 1e6, 1e9]
const DATE = /\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?|\w{3}, \d\d[ -]\w{3}[ -]\d{4} \d\d:\d\d:\d\d/g
const NUMBER = /(?<![\dA-Za-z.])\d{10,19}(\.\d+)?(?![\dA-Za-z])/g
const TIME = '<time>'

const isNear = (seconds: number): boolean => Math.abs(seconds - Date.now() / 1000) < NEAR_SECONDS
const isTime = (number: number): boolean => PER_SECOND.some((units) => isNear(number / units))

export const withoutTimes = (text: string): string =>
  text.replace(DATE, TIME).replace(NUMBER, (digits) => (isTime(Number(digits)) ? TIME : digits))

export const spellWithoutTime = (number: number | bigint): string => (isTime(Number(number)) ? TIME : String(number))

/** True if four bytes at this place are the seconds of a time, in either byte order. Text may look so by chance. */
function holdsTime(bytes: Buffer, at: number): boolean {
  if (at < 0 || at + 4 > bytes.length || /^[ -~]{4}$/.test(bytes.toString('latin1', at, at + 4))) return false
  return isNear(bytes.readUInt32LE(at)) || isNear(bytes.readUInt32BE(at))
}

/** Times may be spelled as text, or be binary fields. */
export function differsOnlyInTimes(before: Buffer, after: Buffer): boolean {
  if (withoutTimes(before.toString('latin1')) === withoutTimes(after.toString('latin1'))) return true
  if (before.length !== after.length || !before.includes(0)) return false
  const isInTime = (at: number) =>
    [0, 1, 2, 3].some((back) => [before, after].every((each) => holdsTime(each, at - back)))
  return before.every((byte, at) => byte === after[at] || isInTime(at))
}
