/**
 * The result of a profiling run for `hp-p2p check`, in which the adapter lets the program write beside its code,
 * and records where and when it writes. `check` derives its proposals for contract.json from it.
 */
import { writeFileSync } from 'node:fs'
import type { HttpRequest, HttpResponse } from './http/message.ts'

/** A file that the server has written by a timer, after it had responded and gone quiet. */
export interface LateWrite {
  path: string
  /** The longest time from a response to this write. For a periodic save, that is the period. */
  afterMs: number
  /** It may as well be a background job: the timer is long, and the server has saved other requests at once. */
  isDoubtful?: boolean
  /** Whether the server also saves when it is stopped. Undefined if that could not be tried. */
  isSavedAtEnd?: boolean
}

export interface Profile {
  /** What the program has written beside its code, other than data. Folders end with a slash. */
  beside: string[]
  /** True if the mirror links installed packages. */
  sharesPackages?: boolean
  /** The logs in which the server keeps data, below `state/` or `bin/`. */
  databaseLogs?: string[]
  late?: LateWrite[]
  /** True if a request was acknowledged, and nothing but logs was written for it while the server ran. */
  hasUnsaved?: boolean
  /**
   * The files that the server wrote when it was stopped. One is doubtful unless nothing else has written it, and some
   * request seems unsaved.
   */
  atShutdown?: { path: string; isDoubtful: boolean }[]
  /** The server's TCP ports, the likeliest for requests first. */
  ports?: number[]
  /** The default of the variable `PORT`, and the ports that the command names. */
  likelyPorts?: number[]
  /** The port that got the requests, unless a unix socket did. */
  usedPort?: number | null
  /** The real time of the server's slowest start, and of its slowest request. */
  startMs?: number
  requestMs?: number
}

/** The adapter leaves its findings in this file of the state, where no flood of the program's log can hide them. */
export const PROFILE_FILE = '.hp-survey.json'

export function saveProfile(stateDir: string, survey: Profile): void {
  writeFileSync(`${stateDir}/${PROFILE_FILE}`, JSON.stringify(survey))
}

/** Carries cookies and hidden fields from a server's responses into its next requests, as a browser does. */
export interface ProfilingVisitor {
  /** @param page the target of the request that got this response */
  take(page: string, response: HttpResponse): void
  addTo(request: HttpRequest): HttpRequest
}

/**
 * A profiling run sends all its inputs in one ledger, so `check` cannot pass the cookies on by itself. It puts this module
 * beside the adapter instead. Deployed programs do not have it.
 */
export const VISITOR_FILE = 'hp-visitor.mjs'

export async function loadVisitor(): Promise<ProfilingVisitor> {
  const loaded: { Visitor: new () => ProfilingVisitor } = await import(new URL(VISITOR_FILE, import.meta.url).href)
  return new loaded.Visitor()
}
