/**
 * Makes one click one action. A request without an answer may still run, as when a halted network goes on, so a user who
 * clicked again would act twice. Therefore each request's ticket is stored before the request leaves, and is followed
 * until the outcome is certain, also after a reload. While an action is late, every tab says so, and takes no other.
 */
import { HotPocketClientError, type RequestOptions } from 'hp-p2p/client'
import { useSyncExternalStore } from 'react'
import { typed } from '../src/api.js'
import { client } from './network.js'

const LATE_MS = 1500
const RETRY_MS = 3000
/** The longest that a request can wait for a ledger. It then outlasts a short halt. */
const LIFE_MS = 240_000

export interface Progress {
  isWaiting: boolean
  /** Set while the nodes answer, but cannot tell the outcome. It ends the wait. */
  giveUp?: () => void
  /** What became of the last action that was late. */
  outcome?: { isDone: boolean; text: string }
}

let progress: Progress = { isWaiting: false }
/** The entries in `localStorage` of the actions that are late. */
const late = new Set<string>()
/** The entries of the actions that have no ticket yet, such as an upload. They would end with the page. */
const unsent = new Set<string>()
const listeners = new Set<() => void>()

function report(news: Omit<Progress, 'isWaiting'>): void {
  progress = { ...news, isWaiting: late.size > 0 }
  for (const listener of listeners) listener()
}

function listen(listener: () => void) {
  listeners.add(listener)
  return () => void listeners.delete(listener)
}

export const useProgress = () => useSyncExternalStore(listen, () => progress)
export const dismissOutcome = () => report({})

const isInDoubt = (error: unknown): error is HotPocketClientError & { ticket: string } =>
  error instanceof HotPocketClientError && error.ticket !== undefined

/** Words an error for the user, who must know whether to try again. */
export function explain(error: unknown): string {
  if (!(error instanceof HotPocketClientError)) return error instanceof Error ? error.message : String(error)
  if (isInDoubt(error)) return 'Nobody can tell whether this was carried out. Check that before you repeat it.'
  if (error.code === 'no_effect') return 'The network did not carry this out, so nothing has changed. Please try again.'
  if (error.code === 'timeout') return 'The network cannot be reached, so nothing has changed. Please try again.'
  if (error.code === 'no_answer' || error.code === 'answer_dropped') {
    return 'This was carried out, but its answer was lost. Do not repeat it.'
  }
  return error.message
}

async function untilCertain<Answer>(attempt: Promise<Answer>): Promise<Answer> {
  let hasGivenUp = false
  for (;;) {
    try {
      return await attempt
    } catch (error) {
      if (!isInDoubt(error) || hasGivenUp) throw error
      const stop = new AbortController()
      const giveUp = () => {
        hasGivenUp = true
        stop.abort()
      }
      // A node that has deleted the ledgers of that time will never know, so the user needs a way out.
      report(error.code === 'timeout' ? {} : { giveUp })
      await new Promise((done) => setTimeout(done, RETRY_MS))
      attempt = client.outcome<Answer>(error.ticket, { signal: stop.signal })
    }
  }
}

async function follow<Answer>(entry: string, attempt: Promise<Answer>): Promise<Answer> {
  const timer = setTimeout(() => {
    late.add(entry)
    report({})
  }, LATE_MS)
  let outcome = { isDone: true, text: 'Your last action has been carried out.' }
  try {
    return await untilCertain(attempt)
  } catch (error) {
    outcome = { isDone: false, text: `Your last action: ${explain(error)}` }
    throw error
  } finally {
    clearTimeout(timer)
    localStorage.removeItem(entry)
    if (late.delete(entry)) report({ outcome })
  }
}

const prefixOf = (user: string) => `ticket/${user}/`

/** Runs a request or an upload of `user` with the given options, and ends only when its outcome is certain. */
export async function act<Answer>(send: (options: RequestOptions) => Promise<Answer>, user = client.publicKey) {
  if (late.size > 0) throw new Error('Please wait until the network has confirmed your last action.')
  report({})
  const entry = prefixOf(user) + crypto.randomUUID()
  function onTicket(ticket: string): void {
    localStorage.setItem(entry, ticket)
    unsent.delete(entry)
  }
  unsent.add(entry)
  try {
    return await follow(entry, send({ lifeMs: LIFE_MS, onTicket }))
  } finally {
    unsent.delete(entry)
  }
}

/** The contract's calls. */
export const api = typed({
  request: <Answer>(message: string) => act((options) => client.request<Answer>(message, options)),
  read: <Answer>(message: string) => client.read<Answer>(message)
})

export const upload = (file: Blob, message: string) => act(({ onTicket }) => client.upload(file, message, { onTicket }))

/** Follows an action that was begun before a reload, or in another tab, if it is still open. */
function adopt(entry: string): void {
  const ticket = localStorage.getItem(entry)
  if (ticket === null || late.has(entry) || !entry.startsWith(prefixOf(client.publicKey))) return
  late.add(entry)
  report({})
  // No form waits for this outcome. The user gets it as `progress`.
  follow(entry, client.outcome(ticket)).catch(() => {})
}

for (const entry of Object.keys(localStorage)) adopt(entry)
addEventListener('storage', ({ key }) => key !== null && setTimeout(adopt, LATE_MS, key))
// The user has been told that it is safe to come back later, so the browser must ask first.
addEventListener('beforeunload', (event) => {
  if ([...unsent].some((entry) => late.has(entry))) event.preventDefault()
})
