/** What build.mjs writes at the top of the contract. A test sets its own before it loads the contract. */
export interface Link {
  key: string
  expires: number
}

interface Built {
  /** The page has the same, and so notices that another program runs. */
  version: string
  /** The organizations, each with its newest link for an administrator. */
  adminLinks: Record<string, Link>
}

declare global {
  var BUILT: Built | undefined
}

export const built: Built = globalThis.BUILT ?? { version: '', adminLinks: {} }
