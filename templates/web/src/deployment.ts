/**
 * `npm run deployment` keeps the real network's organizations in deployment.json, and prints their administrators' links.
 * A link's public half becomes part of the program, which changes only when the operators approve. So no stranger can
 * claim an organization by coming first, and one that has lost all its administrators can get a new one.
 */
import { isIP } from 'node:net'
import { domainToASCII } from 'node:url'
import { parseArgs } from 'node:util'
import { DEPLOYMENT, fail, readSettings, writeSettings } from '../settings.mjs'
import { isLocal, makeAdminLink } from './links.ts'

const USAGE = `Usage: npm run deployment -- COMMAND
  add [--domain DOMAIN] NAME[=ADDRESS]...   Adds organizations. North's address is https://north.DOMAIN by default.
  link NAME[=ADDRESS]...                    Makes a new link for an administrator.
  remove NAME...                            Ends the access of all their members.`

const deployment = readSettings(DEPLOYMENT)
const organizations = new Map(Object.entries(deployment.organizations))

function readArguments() {
  try {
    return parseArgs({ allowPositionals: true, options: { domain: { type: 'string' } } })
  } catch {
    return fail(USAGE)
  }
}

function usualAddress(name: string): string {
  const { domain } = deployment
  if (!domain) fail(`Give --domain, or an address as in "${name}=https://app.example".`)
  return `${name.match(/[\p{L}\p{M}\p{N}]+/gu)?.join('-')}.${domain}`
}

function checkAddress(typed: string): string {
  const address = typed.includes('://') ? typed : `https://${typed}`
  if (!URL.canParse(address)) fail(`"${typed}" is no address. Give one like https://north.app.example.`)
  const { protocol, hostname, origin, pathname } = new URL(address)
  if (protocol !== 'https:' && !isLocal(hostname)) fail(`${typed} must begin with https://, which passkeys need.`)
  if (pathname !== '/') fail(`${typed} must have no path.`)
  // Members can still join without a passkey, so a trial or an existing organization may use such an address.
  if (hostname.startsWith('[') || isIP(hostname) !== 0)
    console.error(
      `Passkeys do not work at an IP address, so members at ${origin} can sign in only with their recovery phrases. Prefer a host name, or localhost for a trial.`
    )
  return origin
}

const hostOf = (address: string) => new URL(address).hostname
const isWithin = (address: string, other: string) => `.${hostOf(address)}`.endsWith(`.${hostOf(other)}`)

/** A page can ask for the passkeys of its own host name, at any port, and for those of each parent domain. */
function checkApart(name: string, page: string): void {
  for (const [other, { address }] of organizations) {
    if (other === name) continue
    if (address === page)
      console.error(`${name} shares the address of ${other}, whose node can take its members' keys.`)
    else if (isWithin(page, address) || isWithin(address, page)) {
      fail(`${page} and ${address} would share passkeys. Choose host names of which neither is or ends with the other.`)
    }
  }
}

/** Returns a line for the user. */
async function apply(command: string, word: string): Promise<string> {
  const [name = '', typed] = word.split(/=(.*)/)
  const known = organizations.get(name)
  if (command === 'add' && known) fail(`${name} is listed already. The command \`link\` makes a new link.`)
  if (command !== 'add' && !known)
    fail(`${name} is not among the organizations: ${[...organizations.keys()].join(', ')}`)
  if (command === 'remove') {
    organizations.delete(name)
    return `${name}: removed. Its accounts are kept, and work again if you add this name again.`
  }
  const page = checkAddress(typed ?? known?.address ?? usualAddress(name))
  if (known && hostOf(known.address) !== hostOf(page)) {
    fail(
      `Passkeys cannot move to another host. Once ${name}'s members have their recovery phrases, remove it and add it again.`
    )
  }
  if (page !== known?.address) checkApart(name, page)
  const { address, link } = await makeAdminLink(page)
  organizations.set(name, { address: page, link })
  return `${name}: ${address}`
}

const { values, positionals } = readArguments()
const [command = '', ...words] = positionals
if (!['add', 'link', 'remove'].includes(command) || words.length === 0) fail(USAGE)
if (values.domain !== undefined) {
  deployment.domain = domainToASCII(values.domain) || fail(`"${values.domain}" is not a domain like app.example.`)
}
const lines: string[] = []
for (const word of words) lines.push(await apply(command, word))
writeSettings(DEPLOYMENT, { ...deployment, organizations: Object.fromEntries(organizations) })
console.log(lines.join('\n'))
if (command !== 'remove') console.log('Each link makes one administrator, within seven days. Send it privately.')
console.log(`This takes effect with the next \`hp-p2p deploy\`. Commit ${DEPLOYMENT}, which holds no secret.`)
