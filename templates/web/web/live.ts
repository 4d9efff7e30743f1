/** Keeps the answer of a read current, by reading again after each event that this user gets. */
import { HotPocketClientError } from 'hp-p2p/client'
import { useEffect, useState } from 'react'
import { type Answer, type Arguments, message, type Name } from '../src/api.js'
import { client } from './network.js'

const RETRY_MS = 3000
/** The contract library refuses all reads like this until a new network's first ledger has run, which emits no event. */
const TOO_EARLY = 'the state is not migrated yet'

const isRefusal = (error: unknown): error is HotPocketClientError =>
  error instanceof HotPocketClientError && error.code === 'contract_error' && !error.message.startsWith(TOO_EARLY)

interface Live<Value> {
  /** Missing until the first answer, and while the contract refuses the read. */
  value?: Value
  problem?: string
}

async function follow<Value>(read: string, show: (live: Live<Value>) => void, signal: AbortSignal): Promise<void> {
  let isStale = false
  let isReading = false
  let value: Value | undefined

  // Only one read runs at a time. A burst of events thus costs two reads, and an old answer never replaces a newer one.
  async function refresh(): Promise<void> {
    isStale = true
    if (isReading) return
    isReading = true
    while (isStale && !signal.aborted) {
      isStale = false
      try {
        value = await client.read<Value>(read, { signal })
        show({ value })
      } catch (error) {
        // The contract would repeat a refusal, but a busy or lost node may recover. Until then the last answer stays.
        if (isRefusal(error)) {
          value = undefined
          show({ problem: error.message })
          continue
        }
        show({ value, problem: 'The network does not answer just now. This page keeps trying.' })
        isStale = true
        await new Promise((done) => setTimeout(done, RETRY_MS))
      }
    }
    isReading = false
  }

  // Subscribe before the first read, so that no change falls between the two.
  const events = await client.subscribe('*', { signal, onGap: () => void refresh() })
  void refresh()
  for await (const _ of events) void refresh()
}

/** Runs a call as a read, and renders the component again whenever the contract emits an event to this user. */
export function useLive<N extends Name>(name: N, ...input: Arguments<N>): Live<Answer<N>> {
  const read = message(name, ...input)
  const [live, setLive] = useState<Live<Answer<N>>>({})
  useEffect(() => {
    const stop = new AbortController()
    function show(next: Live<Answer<N>>): void {
      if (!stop.signal.aborted) setLive(next)
    }
    show({})
    follow(read, show, stop.signal).catch((error: Error) => show({ problem: `${error.message}. Reload the page.` }))
    return () => stop.abort()
  }, [read])
  return live
}
