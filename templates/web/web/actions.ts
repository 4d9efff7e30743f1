/**
 * Makes one click one action. A request without an answer may still run, as when a halted network goes on, so a user who
 * clicked again would act twice. Therefore each request's ticket is stored before the request leaves, and is followed
 * until the outcome is certain, also after a reload. While an action is late, every tab says so, and takes no other.
 *
 * An action may have several steps, of which each request is one. A ticket tells only of its own step, and a reload ends
 * the code that would take the next. So an action counts as carried out only if its code has run to its end, or if it is
 * known to be that one request and nothing more.
 *
 * An outcome may come long after the click, on another page or in another tab. So it always names its action.
 */
import { HotPocketClientError, type RequestOptions, type UploadOptions } from 'hp-p2p/client'
import { useSyncExternalStore } from 'react'
import { typed } from '../src/api.ts'
import { ACCEPT_STALE, client } from './network.ts'
import { refuseIfOutdated } from './outdated.ts'

const LATE_MS = 1500
/** An upload is late only if it stands still. On a slow link, each of its pieces takes up to five seconds. */
const UPLOAD_LATE_MS = 10_000
const RETRY_MS = 3000
/** The longest that a request can wait for a ledger. It then outlasts a short halt. */
const LIFE_MS = 240_000

const DONE = 'This has been carried out.'
const STEP_DONE =
  'The network has confirmed one step, but later steps may not have run. Check the result, and repeat what is missing.'

export interface Outcome {
  isDone: boolean
  text: string
}

export interface Progress {
  isWaiting: boolean
  /** True if a late action would end unfinished with this page. */
  needsPage: boolean
  /** Set while the nodes answer, but cannot tell the outcome. It ends the wait. */
  giveUp?: () => void
  /** What became of the actions that were late, or whose forms are gone. The next action clears them. */
  outcomes: Outcome[]
}

interface Action {
  name: string
  /** What its code has returned. */
  result?: unknown
  steps: number
  stepsDone: number
  /** So many of `stepsDone` have changed nothing. */
  inquiries: number
  wasLate: boolean
}

/** Refuses an action while another one is late. */
export class PleaseWait extends Error {}

let progress: Progress = { isWaiting: false, needsPage: false, outcomes: [] }
let uploads = 0
const running = new Set<Action>()
/** The entries in `localStorage` of the actions that are late. */
const late = new Set<string>()
/** The entries of this page's steps that have no ticket yet, such as an upload, or that further steps may follow. */
const unfinished = new Set<string>()
const listeners = new Set<() => void>()

function report(news: Partial<Pick<Progress, 'giveUp' | 'outcomes'>> = {}): void {
  const needsPage = [...unfinished].some((entry) => late.has(entry))
  progress = { ...progress, ...news, isWaiting: late.size > 0, needsPage }
  for (const listener of listeners) listener()
}

/** Shows what became of an action at the top of every page. */
export function reportOutcome(name: string, words: string): void {
  const text = `${name}: ${words}`
  const others = progress.outcomes.filter((outcome) => outcome.text !== text)
  report({ outcomes: [...others, { isDone: words === DONE, text }] })
}

function listen(listener: () => void) {
  listeners.add(listener)
  return () => void listeners.delete(listener)
}

export const useProgress = () => useSyncExternalStore(listen, () => progress)
export const dismissOutcome = (outcome: Outcome) =>
  report({ outcomes: progress.outcomes.filter((other) => other !== outcome) })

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

/** Away from its form, the contract's refusal alone would not say that nothing has happened. */
export function reportFailure(name: string, error: unknown): void {
  const isRefusal = error instanceof HotPocketClientError && error.code === 'contract_error'
  reportOutcome(name, `${isRefusal ? 'This was not carried out. ' : ''}${explain(error)}`)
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
      report({ giveUp: error.code === 'timeout' ? undefined : giveUp })
      await new Promise((done) => setTimeout(done, RETRY_MS))
      attempt = client.outcome<Answer>(error.ticket, { signal: stop.signal })
    }
  }
}

const prefixOf = (user: string) => `ticket/${user}/`

/** The entry of a ticket in `localStorage` also tells other tabs which action it belongs to, and if it is all of that. */
const newEntry = (user: string, isWhole: boolean, name: string) =>
  `${prefixOf(user)}${crypto.randomUUID()}/${isWhole ? 'whole' : 'step'}/${name}`

function parseEntry(entry: string): { isWhole: boolean; name: string } {
  const [, , , kind, ...name] = entry.split('/')
  return { isWhole: kind === 'whole', name: name.join('/') }
}

/** `action` is the one that this step belongs to, if its code runs in this page. It then reports the outcome itself. */
async function follow<Answer>(entry: string, attempt: Promise<Answer>, action?: Action): Promise<Answer> {
  const { isWhole, name } = parseEntry(entry)
  try {
    const answer = await untilCertain(attempt)
    if (action && running.has(action)) action.stepsDone++
    else if (late.has(entry)) reportOutcome(name, isWhole ? DONE : STEP_DONE)
    return answer
  } catch (error) {
    if (late.has(entry) && !(action && running.has(action))) reportFailure(isWhole ? name : `${name}, one step`, error)
    throw error
  } finally {
    localStorage.removeItem(entry)
    unfinished.delete(entry)
    if (late.delete(entry)) report({ giveUp: undefined })
  }
}

/** The action whose code is running. One that waits for a step is less likely to be that. */
const currentAction = () => [...running].findLast(({ steps, stepsDone }) => steps === stepsDone) ?? [...running].at(-1)

const UNNAMED = 'Your last action'

/**
 * Runs all that one click does. If `run` returns a request's own promise, that request is the whole action.
 * An action inside another has the same name.
 */
export async function runAction(run: () => unknown, name = currentAction()?.name ?? UNNAMED): Promise<void> {
  const action: Action = { name, steps: 0, stepsDone: 0, inquiries: 0, wasLate: false }
  running.add(action)
  report({ outcomes: [] })
  try {
    action.result = run()
    await action.result
    if (action.wasLate && action.stepsDone === action.steps) reportOutcome(name, DONE)
  } catch (cause) {
    const error =
      action.stepsDone > action.inquiries
        ? new Error(`Only a part of this action was carried out. The next step: ${explain(cause)}`, { cause })
        : cause
    if (action.wasLate) reportFailure(name, error)
    throw error
  } finally {
    running.delete(action)
  }
}

/** Runs a request that changes nothing. If a later step fails, no part of the action has then been carried out. */
export async function inquire<Answer>(request: () => Promise<Answer>): Promise<Answer> {
  const action = currentAction()
  const answer = await request()
  if (action) action.inquiries++
  return answer
}

/** `onAdvance` tells that a long step has made progress, and so is not late. */
type Send<Answer> = (options: RequestOptions, onAdvance: () => void) => Promise<Answer>

/** Runs a request or an upload of `user` with the given options, and ends only when its outcome is certain. */
export function act<Answer>(send: Send<Answer>, user = client.publicKey, lateMs = LATE_MS) {
  const action = currentAction()
  if (action) action.steps++
  // This begins after the action's code has returned its result.
  const step: Promise<Answer> = Promise.resolve().then(() => {
    if (late.size > 0) throw new PleaseWait('Please wait until the network has confirmed your last action.')
    const isWhole = action?.result === step && action.steps === 1
    const entry = newEntry(user, isWhole, action?.name ?? UNNAMED)
    function onTicket(ticket: string): void {
      localStorage.setItem(entry, ticket)
      if (isWhole) unfinished.delete(entry)
      report()
    }
    function onLate(): void {
      if (action) action.wasLate = true
      late.add(entry)
      report()
    }
    let timer = setTimeout(onLate, lateMs)
    function onAdvance(): void {
      clearTimeout(timer)
      timer = setTimeout(onLate, lateMs)
      if (late.delete(entry)) report()
    }
    unfinished.add(entry)
    const attempt = refuseIfOutdated().then(() => send({ lifeMs: LIFE_MS, onTicket }, onAdvance))
    return follow(entry, attempt, action).finally(() => clearTimeout(timer))
  })
  return step
}

/** The contract's calls. */
export const api = typed({
  request: <Answer>(message: string) => act((options) => client.request<Answer>(message, options)),
  read: <Answer>(message: string) => client.read<Answer>(message, ACCEPT_STALE)
})

export function upload(file: Blob, message: string, showProgress?: UploadOptions['onProgress']) {
  const send: Send<unknown> = ({ onTicket }, onAdvance) => {
    function onProgress(stored: number, size: number): void {
      onAdvance()
      showProgress?.(stored, size)
    }
    uploads++
    return client.upload(file, message, { onTicket, onProgress }).finally(() => uploads--)
  }
  return act(send, client.publicKey, UPLOAD_LATE_MS)
}

/** Follows an action that was begun before a reload, or in another tab, if it is still open. */
function adopt(entry: string): void {
  const ticket = localStorage.getItem(entry)
  if (ticket === null || late.has(entry) || !entry.startsWith(prefixOf(client.publicKey))) return
  late.add(entry)
  report()
  // No form waits for this outcome. The user gets it as `progress`.
  follow(entry, client.outcome(ticket)).catch(() => {})
}

for (const entry of Object.keys(localStorage)) adopt(entry)
addEventListener('storage', ({ key }) => key !== null && setTimeout(adopt, LATE_MS, key))
addEventListener('beforeunload', (event) => {
  if (progress.needsPage || uploads > 0) event.preventDefault()
})
