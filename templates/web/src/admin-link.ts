/**
 * `npm run admin-link -- ORGANIZATION [ADDRESS]` adds an organization, and prints a link that makes one administrator of it.
 * The link's public half becomes part of the program, which changes only when the operators approve. So no stranger can
 * claim an organization by coming first, and one that has lost all its administrators can get a new one.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { makeLink } from './links.js'

const FILE = new URL('organizations.json', import.meta.url)
const DAYS = 7

const [organization = '', page = 'http://localhost:8080/', ...rest] = process.argv.slice(2)
if (!/^\p{L}[^/\p{C}]{0,49}$/u.test(organization) || !/^https?:\/\/./.test(page) || rest.length > 0) {
  console.error('Usage: npm run admin-link -- "ORGANIZATION" [https://ADDRESS]')
  console.error('The name begins with a letter, and has up to 50 characters and no slash.')
  process.exit(2)
}

const { address, key } = await makeLink(page)
const organizations = JSON.parse(readFileSync(FILE, 'utf8'))
organizations[organization] = { key, expires: Math.floor(Date.now() / 1000) + DAYS * 86_400 }
writeFileSync(FILE, `${JSON.stringify(organizations, null, 2)}\n`)
console.log(
  `This link makes one administrator of ${organization}, within ${DAYS} days, once the nodes run this program:`
)
console.log(address)
