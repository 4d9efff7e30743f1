/**
 * Sends a visitor to the address of their own organization. A page cannot see another origin's storage, so it asks the
 * visitor once, and remembers the answer. Anybody can write a link, so a link chooses neither the answer nor the target.
 */

const ENTRY = 'hp-p2p/home'
/** This query parameter saves a forwarded visitor a second question. It also prevents a loop of forwards. */
const MARK = 'hp-home'

/** What `findHome` returns. */
export interface Home {
  /** The origin that the visitor has chosen as their own, or null if the page must ask. */
  readonly address: string | null
  /** Remembers the visitor's address. Unless that is this page's, the browser goes there, with the same path, query and hash. */
  choose(address: string): void
}

/** Call this once, with the addresses of all organizations. `choose` throws for any other. */
export function findHome(addresses: readonly string[]): Home {
  const origins = addresses.map((address) => new URL(address).origin)
  const here = new URL(location.href)
  if (here.searchParams.has(MARK)) {
    const isForwarded = origins.some((origin) => document.referrer.startsWith(`${origin}/`))
    localStorage.setItem(ENTRY, isForwarded ? here.origin : '')
    here.searchParams.delete(MARK)
    history.replaceState(history.state, '', here)
  }
  return {
    get address() {
      if (origins.every((origin) => origin === here.origin)) return here.origin
      return origins.find((origin) => origin === localStorage.getItem(ENTRY)) ?? null
    },
    choose(address) {
      const { origin } = new URL(address)
      if (!origins.includes(origin)) throw new RangeError(`${origin} is not an address of this application`)
      localStorage.setItem(ENTRY, origin)
      if (origin === here.origin) return
      // As a relative URL, a path that begins with two slashes would name another host.
      const target = new URL(origin + location.pathname + location.search + location.hash)
      target.searchParams.set(MARK, '')
      location.replace(target)
    }
  }
}
