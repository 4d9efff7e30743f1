/** Decides whether an execution may emit events, and stores them among its outputs under a reserved key. */

import type { UserOutput } from '../../base/model/index.ts'
import { EVENTS_KEY } from '../../base/model/reserved-keys.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import type { Execution } from '../types.ts'

/** Ledgers of an earlier wire version have no events, and must give the same results when they are executed again. */
export function takesEvents({ config }: Execution, isRead: boolean): boolean {
  return !isRead && config !== undefined && wireOf(config) >= WIRE.events
}

/** The same for events for named users, which came with a later version. */
export function takesPrivateEvents({ config }: Execution, isRead: boolean): boolean {
  return !isRead && config !== undefined && wireOf(config) >= WIRE.privateEvents
}

/** Adds an execution's events to its outputs, and sorts them by key. */
export function withEvents(users: UserOutput[], events: Uint8Array): UserOutput[] {
  const outputs = events.length === 0 ? users : [...users, { user: EVENTS_KEY, content: events }]
  return outputs.sort((a, b) => (a.user < b.user ? -1 : 1))
}
