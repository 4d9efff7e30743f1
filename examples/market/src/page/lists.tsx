/** The lots and the activity are live lists: the client reads each once, and applies the rows that the contract emits. */
import type { HotPocketClient, ListRow, ListSnapshot, LiveListOptions } from 'hp-p2p/client'
import { useEffect, useState } from 'preact/hooks'
import { type Activity, LIMITS, type Lot } from '../types.ts'

export type List<Row> = ListSnapshot<Row> & { showMore?: () => void }
type Source<Row> = Omit<LiveListOptions<Row>, 'onChange'> & { name: string }

export const OPEN_LOTS: Source<Lot> = {
  name: 'lots',
  read: 'lots',
  where: { isClosed: 0 },
  sort: ['closes'],
  pageSize: LIMITS.openLots
}

export const CLOSED_LOTS: Source<Lot> = {
  name: 'lots',
  read: (page) => ({ list: 'closedLots', ...page }),
  where: { isClosed: 1 },
  sort: ['-closes'],
  pageSize: LIMITS.shown.closedLots
}

export const ACTIVITY: Source<Activity> = {
  name: 'activity',
  read: (page) => ({ list: 'activity', ...page }),
  pageSize: LIMITS.shown.activity
}

export function useList<Row extends ListRow>(client: HotPocketClient, source: Source<Row>): List<Row> {
  const [shown, show] = useState<List<Row>>({ hasMore: false })
  const [isStale, setStale] = useState(false)
  useEffect(() => {
    const list = client.liveList(source.name, {
      ...source,
      onStale: (reason) => setStale(reason !== null),
      onChange: (now) => show({ ...now, showMore: list.showMore })
    })
    return list.close
  }, [client, source])
  return isStale ? { ...shown, error: new Error('This list may be out of date.') } : shown
}

export function ListEnd({ error, hasMore, showMore }: List<unknown>) {
  if (error) return <p role="alert">{error.message}</p>
  return hasMore ? (
    <button type="button" onClick={showMore}>
      Show more
    </button>
  ) : null
}
