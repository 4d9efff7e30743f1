import type { Ledger } from '../api.ts'
import { ANNOUNCE, type Announcements } from './announcements.ts'

/**
 * Tells the members who may see a row of a live list that it has changed. Announce a new or changed row whole on the topic
 * `LIST/ANYTHING`, and a removal as `{ id }` on `LIST:removed`. Unlike `emitTo`, it takes any number of rows.
 */
export function announce<Row extends { id: string | number | bigint }>(
  ledger: Ledger,
  members: readonly { key: string | null; isProgram?: boolean | undefined }[],
  topic: `${string}/${string}` | `${string}:removed`,
  row: Row
): void {
  const add = (ledger as { [ANNOUNCE]?: Announcements['add'] })[ANNOUNCE]
  if (add === undefined) throw new TypeError('announce needs the ledger that the handler got, and not a copy')
  add(members, topic, row)
}
