/**
 * The one way in which the console's views read from the node, built on TanStack Query.
 * - An answer belongs to its key, so another question never shows it.
 * - A call that nobody waits for is aborted, and a lost one is repeated.
 * - `Loaded` says when the answer is still missing, incomplete or out of date.
 */
import { focusManager, QueryClient, useQuery, useQueryClient } from '@tanstack/preact-query'
import type { ComponentChildren as Children } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Button, Notice } from './parts.tsx'
import { CallError } from './requests.ts'

export const POLL_MS = 1000

// By default a hidden tab stops polling, and its title would stay "synced" after the node has gone.
focusManager.setFocused(true)

export const createClient = (): QueryClient =>
  new QueryClient({
    defaultOptions: {
      queries: {
        // A node on the loopback answers while the browser is offline.
        networkMode: 'always',
        gcTime: 0,
        refetchOnWindowFocus: false,
        retry: (_count, error) => error instanceof CallError && error.isTransient,
        retryDelay: POLL_MS
      }
    }
  })

interface Source<T> {
  /** All that the answer depends on. */
  key: unknown[]
  /** `known` is the last result for this key. */
  load(signal: AbortSignal, known: T | undefined): Promise<T>
  /** While this is true, the view is busy, and `load` gets the next part. */
  isPartial?(value: T): boolean
  /** The pause between two parts. */
  partMs?: number
  /** The time after which to load again, or false while the value is up to date. */
  refreshMs?(value: T): number | false
}

export interface Data<T> {
  value: T | undefined
  /** Why the last call has failed. */
  error: Error | null
  state: 'busy' | 'ready' | 'cancelled' | 'failed'
  cancel(): void
  resume(): void
}

export function useData<T>({ key: queryKey, load, isPartial, partMs = 20, refreshMs }: Source<T>): Data<T> {
  const client = useQueryClient()
  const id = JSON.stringify(queryKey)
  const [cancelled, setCancelled] = useState<string | null>(null)
  useEffect(() => setCancelled(null), [id])
  const { data, error, failureReason, isFetching, refetch } = useQuery({
    queryKey,
    queryFn: ({ signal }) => load(signal, client.getQueryData<T>(queryKey)),
    enabled: cancelled !== id,
    refetchInterval({ state: { data, error } }) {
      if (data === undefined || error !== null) return false
      return isPartial?.(data) ? partMs : (refreshMs?.(data) ?? false)
    }
  })
  const progress = data === undefined || isPartial?.(data) ? 'busy' : 'ready'
  return {
    value: data,
    error: failureReason ?? error,
    state: cancelled === id ? 'cancelled' : error !== null && !isFetching ? 'failed' : progress,
    cancel() {
      setCancelled(id)
      void client.cancelQueries({ queryKey })
    },
    resume() {
      setCancelled(null)
      void refetch()
    }
  }
}

/** Shows how the loading stands, and whatever has arrived. */
export function Loaded<T>(props: { data: Data<T>; busy?: string; children: (value: T) => Children }) {
  const { value, error, state, cancel, resume } = props.data
  const again = <Button label="Try again" onClick={resume} />
  const stop = state === 'busy' && <Button label="Cancel" onClick={cancel} />
  return (
    <>
      {state === 'cancelled' && <Notice tone="plain" text="Cancelled." tools={again} />}
      {state === 'failed' && <Notice tone="bad" text={error?.message ?? ''} tools={again} />}
      {state === 'busy' && error === null && <Notice tone="plain" text={props.busy ?? 'Loading…'} tools={stop} />}
      {(state === 'busy' || state === 'ready') && error !== null && (
        <Notice tone="warn" text={`Trying again, because ${error.message}.`} tools={stop} />
      )}
      {value !== undefined && props.children(value)}
    </>
  )
}

/** Like `useState`, but the value outlasts a change of tabs, and ends with the session. */
export function useKept<T>(name: string, initial: T): [T, (value: T) => void] {
  const client = useQueryClient()
  const queryKey = ['kept', name]
  const [value, setValue] = useState(client.getQueryData<T>(queryKey) ?? initial)
  const keep = (next: T): void => {
    client.setQueryDefaults(queryKey, { gcTime: Infinity })
    client.setQueryData(queryKey, next)
    setValue(next)
  }
  return [value, keep]
}
