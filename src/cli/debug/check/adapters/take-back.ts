/**
 * `check` proposes `local` and `disposable` by the names of files, and both throw writes away. A name can mislead, as when
 * orders.log is a shop's only store. So when data is lost under such a proposal, each of its entries is tried without.
 */

import type { CheckReport } from '../report.ts'
import { type Need, needOf, type Settings, settingsFor, withoutCovered } from './needs.ts'

const GUESSED = ['local', 'disposable']
/** Each costs a check. */
const ENTRIES_MAX = 4

/** True if an answer lacks something after a restart, or as a read. */
export const showsLoss = ({ leaks, needs = [], ledgers }: CheckReport): boolean =>
  leaks.some(({ cause }) => cause === 'memory') ||
  needs.some(({ key }) => key === 'writes') ||
  ledgers.some(({ failure }) => failure?.reason.endsWith('when reads go to a separate server'))

/** True if a check has come to the end of its visits, and has lost nothing there. */
export const isWhole = (report: CheckReport): boolean =>
  !showsLoss(report) && (report.ok || report.needs?.every(({ key }) => key === 'keepreader') === true)

/** Leaves out the proposals that would throw away what is known to be data. */
export const withoutKept = (needs: Need[], kept: readonly string[] = []): Need[] =>
  needs.filter(({ key, value }) => !(GUESSED.includes(key) && kept.some((entry) => listOf(value).includes(entry))))

const listOf = (value: unknown): string[] => (Array.isArray(value) ? value : [])

/** For each entry that `check` has proposed, gives the needs with which that place is kept. */
export function listRetreats(needs: Need[], given: Settings): { entry: string; needs: Need[] }[] {
  const settings = { ...given, ...settingsFor(needs, given) }
  const retreats = GUESSED.flatMap((guessed) => {
    const own = listOf(given.adapteroptions?.[guessed])
    const entries = listOf(settings.adapteroptions?.[guessed]).filter((entry) => !own.includes(entry))
    return entries.map((entry) => {
      const rest = needs.flatMap((need) => {
        if (need.key !== guessed) return need
        const value = listOf(need.value).filter((each) => each !== entry)
        return value.every((each) => own.includes(each)) ? [] : needOf(guessed, value, need.problem)
      })
      const data = settings.data ?? []
      const needsPlace = guessed === 'local' && entry.startsWith('bin/') && !data.some((each) => entry.startsWith(each))
      const problem = `later answers depend on what the program writes to ${entry}, beside its code`
      return { entry, needs: needsPlace ? [...rest, needOf('data', withoutCovered([...data, entry]), problem)] : rest }
    })
  })
  return retreats.slice(0, ENTRIES_MAX)
}
