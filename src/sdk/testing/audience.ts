/** Tells which events a user of a closed network gets (protocols/events.md). */
import type { TestNetwork } from './api.ts'

type Event = TestNetwork['events'][number]

function matches(pattern: string, topic: string): boolean {
  if (pattern.endsWith('*')) return topic.startsWith(pattern.slice(0, -1))
  return pattern.startsWith('*') ? topic.endsWith(pattern.slice(1)) : topic === pattern
}

/** As in `dev`, a withheld event is an error, unless the contract also addresses events on these topics. */
export function selectEvents(events: Event[], user: string, pattern: string, publicTopics: string[]): Event[] {
  const wanted = events.filter(({ topic }) => matches(pattern, topic))
  const isPublic = ({ topic }: Event): boolean => publicTopics.some((each) => matches(each, topic))
  const withheld = wanted.find((event) => !isPublic(event))
  if (withheld !== undefined && pattern !== '*' && wanted.every(({ users }) => users === undefined))
    throw new Error(
      `only integrations get the events on ${withheld.topic}. To reach some users, use emitTo. To let anybody read them, add the topic to "publicevents" in contract.json`
    )
  return wanted.filter((event) => event.users?.includes(user) ?? isPublic(event))
}
