/** The console's defence against cross-site request forgery. */
import type { IncomingHttpHeaders } from 'node:http'

/**
 * Tells whether a browser sent the request for a page of another origin. No such page can set the headers that are read
 * here: X-Forwarded-Host would need a preflight request, which the console refuses.
 */
export function isFromOtherOrigin(headers: IncomingHttpHeaders): boolean {
  const { origin, host, 'sec-fetch-site': site, 'x-forwarded-host': forwarded } = headers
  // A proxy rewrites Host, so behind one only the browser knows for certain which origin it has asked.
  if (site === 'same-origin') return false
  if (site !== undefined && site !== 'none') return true
  if (origin === undefined) return false
  // Old browsers send no Sec-Fetch-Site, and no browser sends it over plain HTTP beyond the loopback.
  // Each further proxy appends to X-Forwarded-Host, so the first entry is what the browser asked for.
  const ownHosts = [host, forwarded?.toString().split(',')[0]]
  return !ownHosts.some((own) => own !== undefined && isOriginOf(origin, own.trim()))
}

/** Either scheme is accepted, because a proxy may have ended TLS. The port counts: another port is another program. */
function isOriginOf(origin: string, host: string): boolean {
  return [`http://${host}`, `https://${host}`].some((url) => URL.canParse(url) && new URL(url).origin === origin)
}
