/**
 * Notices that an open page has outlived its program or its network. Its calls and settings may then mean something else,
 * so it takes no more actions. It does not reload by itself, because the user would lose what is typed.
 * Only its own node may bring the new page, so it offers a reload only while one would help.
 */
import { useSyncExternalStore } from 'react'
import type { Answer } from '../src/api.ts'
import { ACCEPT_STALE, client, explainRefusal, keepForOutage, versionAfterReload } from './network.ts'
import { settings } from './settings.ts'

/**
 * A deploy emits no event, so the page must ask. Under `dev` it asks often: until it learns of a deploy, its lists take
 * any unannounced change for that deploy's migration, and do not name it.
 */
const POLL_MS = settings.isTrial ? 1000 : 30_000
/** The first read after a deploy starts the new program, which takes seconds on a busy node. */
const PATIENCE_MS = 10_000
const RELOAD_POLL_MS = settings.isTrial ? 1000 : 5000

const UPDATED = 'This application has been updated.'
const RELOAD = 'Copy what you have typed, and reload the page.'
const WAIT = 'This page is waiting for your own server to deliver the new version. Until then, you cannot make changes.'

let reason: string | null = null
let notice: { text: string; canReload: boolean } | null = null
let isWatching = false
let running = settings.version
let checking: Promise<void> | null = null
const deployListeners = new Set<() => void>()
const listeners = new Set<() => void>()

function report(news: string | null): void {
  if (news === reason) return
  reason = news
  show(news === null ? null : { text: news, canReload: false })
  if (!isWatching) void watchReload()
}

function show(next: typeof notice): void {
  notice = next
  for (const listener of listeners) listener()
}

async function watchReload(): Promise<void> {
  isWatching = true
  while (reason !== null) {
    keepForOutage()
    const served = await versionAfterReload()
    const canReload = reason === UPDATED ? served === running : served !== undefined
    if (reason !== null)
      show({ text: reason === UPDATED ? `${reason} ${canReload ? RELOAD : WAIT}` : reason, canReload })
    await new Promise((done) => setTimeout(done, document.hidden ? POLL_MS : RELOAD_POLL_MS))
  }
  isWatching = false
}

function listen(listener: () => void) {
  listeners.add(listener)
  return () => void listeners.delete(listener)
}

function judge(version: string): string | null {
  if (settings.isTrial && !version.startsWith('trial-')) {
    return 'This page is for development, but its node belongs to a real network. Start "hp-p2p dev".'
  }
  if (settings.version === null || settings.version === version) return null
  return UPDATED
}

/** Calls `listener` whenever the page learns of a new program. Returns a function that stops this. */
export function onDeploy(listener: () => void) {
  deployListeners.add(listener)
  return () => void deployListeners.delete(listener)
}

function noteVersion(version: string): void {
  const isNew = running !== null && running !== version
  running = version
  report(judge(version))
  if (isNew) for (const listener of deployListeners) listener()
}

/** Callers share one read, and so go on in the order in which they came. Without an answer, the last verdict stays. */
export function checkVersion(): Promise<void> {
  checking ??= client
    .read<Answer<'version'>>('version', { ...ACCEPT_STALE, timeoutMs: PATIENCE_MS })
    .then(noteVersion)
    .catch(() => {})
    .finally(() => {
      checking = null
    })
  return checking
}

/** Says why this page must be loaded again and whether it can be, or returns null. */
export const useOutdated = () => useSyncExternalStore(listen, () => notice)

export async function refuseIfOutdated(): Promise<void> {
  await checkVersion()
  if (notice !== null) throw new Error(notice.text)
}

const checkIfSeen = () => document.hidden || checkVersion()
setInterval(checkIfSeen, POLL_MS)
addEventListener('focus', checkIfSeen)
client.on('open', () => void checkVersion())
client.on('error', (error) => report(explainRefusal(error) ?? reason))
