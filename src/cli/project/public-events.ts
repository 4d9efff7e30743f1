/** The keys `publicevents` and `privateevents` of contract.json, which become files of the program. */
import { isPublicPattern } from '../../base/codec/events/topics.ts'
import { showValue, WrongValue } from '../../config/specs.ts'
import { PUBLIC_TOPICS_MAX } from '../../governance/programs/public-events.ts'

/** @throws WrongValue */
export function readPublicEvents(value: unknown): string[] {
  if (!Array.isArray(value) || value.length > PUBLIC_TOPICS_MAX)
    throw new WrongValue(
      `must be an array of at most ${PUBLIC_TOPICS_MAX} topics, such as ["prices/*"]; it is ${showValue(value)}`
    )
  const wrong = value.findIndex((each) => !isPublicPattern(each))
  if (wrong < 0) return [...new Set<string>(value)].sort()
  throw new WrongValue(
    `has ${showValue(value[wrong])}, but a topic has 1 to 200 of the characters A-Z a-z 0-9 _ . / : - and may either begin or end with *`
  )
}
