/**
 * `npm run admin-link -- ORGANIZATION [ADDRESS]` adds an organization for `hp-p2p dev`, and prints a link that makes one
 * administrator of it. No real network ever gets such a trial link.
 */
import { devAddress, fail, readSettings, TRIAL, writeSettings } from '../settings.mjs'
import { isLocal, makeAdminLink } from './links.ts'

const [name, page = devAddress(), ...rest] = process.argv.slice(2)
if (name === undefined || !/^https?:/.test(page) || !URL.canParse(page) || rest.length > 0) {
  fail('Usage: npm run admin-link -- "ORGANIZATION" [http://localhost:PORT]')
}
const { origin, hostname } = new URL(page)
if (!isLocal(hostname)) fail('This makes trial links for `hp-p2p dev`. For a real network, run `npm run deployment`.')

const trial = readSettings(TRIAL)
const { address, link } = await makeAdminLink(origin)
trial.organizations[name] = { address: origin, link }
writeSettings(TRIAL, trial)
console.log(`Under \`hp-p2p dev\`, this trial link makes one administrator of ${name}, within seven days:\n${address}`)
