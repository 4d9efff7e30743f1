/** Reads the option `--history` of `new` and `join`, which becomes `history` in hp.cfg. */
import { InvalidArgumentError } from 'commander'
import type { History } from '../../base/model/history.ts'
import { isDuration, spellOutAmbiguous } from '../../base/util/duration.ts'
import { HISTORY_MIN } from '../../config/index.ts'

const HISTORY_MAX = 10_000_000

export function readHistory(text: string): History {
  const readings = spellOutAmbiguous(text)
  if (readings !== null) throw new InvalidArgumentError(`That is ambiguous: ${readings}.`)
  if (text === 'full' || isDuration(text)) return text
  const count = /^\d{1,9}$/.test(text) ? Number(text) : 0
  if (count < HISTORY_MIN || count > HISTORY_MAX) {
    throw new InvalidArgumentError(
      `It must be "full", a time such as 30d or 6mo, or a number of ledgers from ${HISTORY_MIN} to ${HISTORY_MAX}.`
    )
  }
  return count
}
