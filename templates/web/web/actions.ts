/**
 * Makes one click one action. A request without an answer may still run, as when a halted network goes on, so a user who
 * clicked again would act twice. Therefore each request's ticket is stored before the request leaves, and is followed
 * until the outcome is certain, also after a reload. While an action is late, every tab says so, and takes no other.
 *
 * An action may have several steps, of which each request is one. A ticket tells only of its own step, and a reload ends
 * the code that would take the next. So an action counts as carried out only if its code has run to its end, or if it is
 * known to be that one request and nothing more.
 */
import { HotPocketClientError, type RequestOptions, type UploadOptions } from 'hp-p2p/client'
import { useSyncExternalStore } from 'react'
import { typed } from '../src/api.ts'
import { ACCEPT_STALE, client } from './network.ts'
import { refuseIfOutdated } from './outdated.ts'

const LATE_MS = 1500
const RETRY_MS = 3000
/** The longest that a request can wait for a ledger. It then outlasts a short halt. */
const LIFE_MS = 240_000
/** This ends the name of a ticket's entry if its request is the whole action. */
const WHOLE = '/whole'

const DONE = { isDone: true, text: 'Your last action has been carried out.' }
const STEP_DONE = {
  isDone: false,
  text: 'The network has confirmed one step of your last action, but later steps may not have run. Check the result, and repeat what is missing.'
}

export interface Progress {
  isWaiting: boolean
  /** True if a late action would end unfinished with this page. */
  needsPage: boolean
  /** Set while the nodes answer, but cannot tell the outcome. It ends the wait. */
  giveUp?: () => void
  /** What became of the last action that was late. */
  outcome?: { isDone: boolean; text: string }
}

interface Action {
  /** What its code has returned. */
  result?: unknown
  steps: number
  stepsDone: number
  wasLate: boolean
}

let progress: Progress = { isWaiting: false, needsPage: false }
const running = new Set<Action>()
/** The entries in `localStorage` of the actions that are late. */
const late = new Set<string>()
/** The entries of this page's steps that have no ticket yet, such as an upload, or that further steps may follow. */
const unfinished = new Set<string>()
const listeners = new Set<() => void>()

function report(news: Pick<Progress, 'giveUp' | 'outcome'>): void {
  progress = { ...news, isWaiting: late.size > 0, needsPage: [...unfinished].some((entry) => late.has(entry)) }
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
  if (error.code === 'no_effect') return 'The network did not carry this out. Please try again.'
  if (error.code === 'timeout') return 'The network cannot be reached, and did not carry this out. Please try again.'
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

/** `action` is the one that this step belongs to, if its code runs in this page. */
async function follow<Answer>(entry: string, attempt: Promise<Answer>, action?: Action): Promise<Answer> {
  const timer = setTimeout(() => {
    if (action) action.wasLate = true
    late.add(entry)
    report({})
  }, LATE_MS)
  const isWhole = entry.endsWith(WHOLE)
  let outcome: Progress['outcome']
  try {
    const answer = await untilCertain(attempt)
    if (action && running.has(action)) action.stepsDone++
    else outcome = isWhole ? DONE : STEP_DONE
    return answer
  } catch (error) {
    outcome = { isDone: false, text: `${isWhole ? 'Your' : 'One step of your'} last action: ${explain(error)}` }
    throw error
  } finally {
    clearTimeout(timer)
    localStorage.removeItem(entry)
    unfinished.delete(entry)
    if (late.delete(entry)) report({ outcome })
  }
}

/** Runs all that one click does. If `run` returns a request's own promise, that request is the whole action. */
export async function runAction(run: () => unknown): Promise<void> {
  const action: Action = { steps: 0, stepsDone: 0, wasLate: false }
  running.add(action)
  try {
    action.result = run()
    await action.result
    if (action.wasLate && action.stepsDone === action.steps) report({ outcome: DONE })
  } catch (error) {
    if (action.stepsDone === 0) throw error
    throw new Error(`Only a part of this action was carried out. The next step: ${explain(error)}`, { cause: error })
  } finally {
    running.delete(action)
  }
}

const prefixOf = (user: string) => `ticket/${user}/`

/** Runs a request or an upload of `user` with the given options, and ends only when its outcome is certain. */
export function act<Answer>(send: (options: RequestOptions) => Promise<Answer>, user = client.publicKey) {
  const action = [...running].at(-1)
  if (action) action.steps++
  // This begins after the action's code has returned its result.
  const step: Promise<Answer> = Promise.resolve().then(() => {
    if (late.size > 0) throw new Error('Please wait until the network has confirmed your last action.')
    report({})
    const isWhole = action?.result === step && action.steps === 1
    const entry = prefixOf(user) + crypto.randomUUID() + (isWhole ? WHOLE : '')
    function onTicket(ticket: string): void {
      localStorage.setItem(entry, ticket)
      if (isWhole) unfinished.delete(entry)
      report(progress)
    }
    unfinished.add(entry)
    const attempt = refuseIfOutdated().then(() => send({ lifeMs: LIFE_MS, onTicket }))
    return follow(entry, attempt, action)
  })
  return step
}

/** The contract's calls. */
export const api = typed({
  request: <Answer>(message: string) => act((options) => client.request<Answer>(message, options)),
  read: <Answer>(message: string) => client.read<Answer>(message, ACCEPT_STALE)
})

export const upload = (file: Blob, message: string, onProgress: UploadOptions['onProgress'] = () => {}) =>
  act(({ onTicket }) => client.upload(file, message, { onTicket, onProgress }))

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
addEventListener('beforeunload', (event) => {
  if (progress.needsPage) event.preventDefault()
})
