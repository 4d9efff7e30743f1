/**
 * The result of a profiling run for `hp-p2p check`, in which the adapter lets the program write beside its code,
 * and records where it writes. `check` derives its proposals for contract.json from it.
 */
import { writeFileSync } from 'node:fs'
import type { HttpRequest, HttpResponse } from './http/message.ts'

export interface Profile {
  /** What the program has written beside its code, other than data. Folders end with a slash. */
  beside: string[]
  /** True if the mirror links installed packages. */
  sharesPackages?: boolean
  /** The logs in which the server keeps data, below `state/` or `bin/`. */
  databaseLogs?: string[]
  /** True if a write was confirmed, and nothing but logs was written for it. */
  hasUnsaved?: boolean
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
