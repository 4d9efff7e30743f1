/** Hooks that keep a component current: `useList` for rows, and `useLive` for sums and other derived values. */
import { HotPocketClientError, type ListRow, type LiveListOptions } from 'hp-p2p/client'
import { useEffect, useId, useState, useSyncExternalStore } from 'react'
import { type Answer, type Arguments, message, type Name } from '../src/api.ts'
import type { Page } from '../src/lists.ts'
import { client, PATIENCE_MS } from './network.ts'
import { checkVersion, onDeploy } from './outdated.ts'
import { settings } from './settings.ts'

/** src/members.ts sends this event to a member whose own account has changed, and with it perhaps the rights. */
const ACCOUNT = 'account'
/** A changed filter waits this long for the next keystroke. */
const TYPING_MS = 150

export const CANNOT_LOAD = 'This cannot be loaded now. This page keeps trying.'

export const isOutage = (error: unknown) =>
  error instanceof HotPocketClientError && /^(busy|closed|timeout)$/.test(error.code)

/** True once the page has waited too long for the same thing. The client itself gives up only much later. */
export function useOverdue(awaited: string | number | undefined): boolean {
  const [overdue, setOverdue] = useState<typeof awaited>()
  useEffect(() => {
    const timer = awaited === undefined ? undefined : setTimeout(setOverdue, PATIENCE_MS, awaited)
    return () => {
      clearTimeout(timer)
      setOverdue(undefined)
    }
  }, [awaited])
  return awaited !== undefined && overdue === awaited
}

function explain(error: Error | undefined): string | undefined {
  if (!(error instanceof HotPocketClientError)) return error?.message
  // A stale page has a notice already.
  if (isOutage(error))
    return stale.size > 0 ? undefined : 'The network does not answer just now. This page keeps trying.'
  return error.code === 'refused' ? `${error.message}. Reload the page.` : error.message
}

/** The lists and values that may be out of date. */
const stale = new Set<object | string>()
const staleListeners = new Set<() => void>()

function noteStale(source: object | string, reason: string | null): void {
  if (reason === null) stale.delete(source)
  else stale.add(source)
  for (const listener of staleListeners) listener()
}

function onStaleChange(listener: () => void) {
  staleListeners.add(listener)
  return () => void staleListeners.delete(listener)
}

/** True while anything on the page may be out of date. */
export const useStale = () => useSyncExternalStore(onStaleChange, () => stale.size > 0)

/** What a call takes besides `Paging`. */
type OwnInput<N extends Name> = Omit<NonNullable<Arguments<N>[0]>, keyof Page>
/** The calls that take `Paging`, and answer with rows. */
type ListName = { [N in Name]: [[Page & OwnInput<N>], Answer<N>] extends [Arguments<N>, ListRow[]] ? N : never }[Name]
type RowOf<N extends Name> = Answer<N> extends (infer Row extends ListRow)[] ? Row : never
type ListOptions<N extends Name> = Pick<LiveListOptions<RowOf<N>>, 'sort' | 'where' | 'pageSize' | 'rereadOn'> & {
  /** The page cannot tell which rows match this, so the list reads again after each announcement. */
  input?: OwnInput<N>
}

interface List<Row> {
  /** Missing until the first answer, and while the contract refuses the read. */
  rows?: Row[]
  /** Missing if all rows are shown. */
  showMore?: () => void
  /** True until the first answer for these options. The rows for the previous ones stay meanwhile. */
  isLoading?: boolean
  problem?: string
}

/** Reads a list once, newest first unless `sort` is given, and then applies what the contract announces. */
export function useList<N extends ListName>(name: N, options: ListOptions<N> = {}): List<RowOf<N>> {
  const [shown, show] = useState<List<RowOf<N>> & { name?: N; chosen?: string }>({})
  const [mismatch, setMismatch] = useState<string>()
  // The rows of a closed list stay until the next one answers, and so must their notice.
  const keptRows = useId()
  // A caller makes new options in each render, so the effect depends on their text.
  const wanted = JSON.stringify([name, options])
  const [chosen, choose] = useState(wanted)
  useEffect(() => {
    const timer = setTimeout(choose, TYPING_MS, wanted)
    return () => clearTimeout(timer)
  }, [wanted])
  useEffect(() => {
    const [name, { rereadOn = [], input, ...rest }]: [N, ListOptions<N>] = JSON.parse(chosen)
    function onMismatch(description: string): void {
      console.error(description)
      void checkVersion()
      setMismatch(`${description} Call announce() where the row changes. Only "hp-p2p dev" checks this.`)
    }
    const list = client.liveList<RowOf<N>>(name, {
      ...rest,
      read: (page) => `${name} ${JSON.stringify({ ...input, ...page })}`,
      rereadOn: [ACCOUNT, ...rereadOn, ...(input ? [`${name}/*`] : [])],
      onChange({ rows, hasMore, error }) {
        if (rows === undefined && isOutage(error))
          return show((old) => ({ ...(old.name === name && old), name, problem: explain(error) }))
        noteStale(keptRows, null)
        show({ name, chosen, rows, showMore: hasMore ? list.showMore : undefined, problem: explain(error) })
      },
      onStale: (reason) => noteStale(list, reason),
      onMismatch: settings.isTrial ? onMismatch : undefined
    })
    const forget = onDeploy(() => {
      // A migration changes rows without announcing them.
      setMismatch(undefined)
      list.reread()
    })
    return () => {
      forget()
      list.close()
      if (stale.has(list)) stale.add(keptRows)
      noteStale(list, null)
      show((old) => ({ ...old, chosen: undefined }))
    }
  }, [chosen, keptRows])
  useEffect(() => () => noteStale(keptRows, null), [keptRows])
  const delay = useOverdue(shown.chosen === wanted ? undefined : wanted) ? CANNOT_LOAD : undefined
  if (shown.name !== name) return { problem: delay, isLoading: true }
  const { rows, showMore, problem = mismatch } = shown
  return shown.chosen === wanted ? { rows, showMore, problem } : { rows, problem: delay ?? problem, isLoading: true }
}

interface Live<Value> {
  /** Missing until the first answer, and while the contract refuses the read. */
  value?: Value
  problem?: string
}

/**
 * Runs a call as a read, and again after each event that this user gets. With `topics`, only their events count, and
 * changes of the user's account. Every open page pays a read for each event, so use `useList` for rows.
 */
export function useLive<N extends Name>(
  name: N,
  ...[input, options]: Arguments<N> | [input: Arguments<N>[0], options: { topics: string[] }]
): Live<Answer<N>> {
  const read = message(name, ...([input] as Arguments<N>))
  const topics = options ? [ACCOUNT, ...options.topics].join() : '*'
  const [live, show] = useState<Live<Answer<N>>>({})
  useEffect(() => {
    show({})
    const value = client.liveValue<Answer<N>>(read, {
      topics: topics.split(','),
      onStale: (reason) => noteStale(value, reason),
      onChange: ({ value, error }) => show({ value, problem: explain(error) })
    })
    const forget = onDeploy(value.reread)
    return () => {
      forget()
      value.close()
      noteStale(value, null)
    }
  }, [read, topics])
  const isAnswered = live.value !== undefined || live.problem !== undefined
  return useOverdue(isAnswered ? undefined : read) ? { problem: CANNOT_LOAD } : live
}
