/** The names of the requests that nodes serve to each other. */

/** Names of the request protocols; protocols/sync.md specifies them. */
export const SERVICES = { proposals: 'proposals', ledgers: 'ledgers', outputs: 'outputs' } as const

/** Names of the request protocols; protocols/join.md and deploy.md specify them. */
export const JOIN_SERVICES = {
  contract: 'contract',
  start: 'start',
  quickStart: 'quick-start',
  claim: 'claim',
  guests: 'guests',
  guestsChanged: 'guests-changed',
  invitations: 'invitations',
  introduce: 'introduce',
  program: 'program',
  settings: 'settings'
} as const
