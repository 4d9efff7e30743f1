/**
 * Reads and writes the two files that list the organizations. A build takes one of them, and never opens the other.
 * Both hold only the public half of each administrator's link.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import * as v from 'valibot'

/** For the real network. `npm run deployment` writes it. */
export const DEPLOYMENT = 'deployment.json'
/** For `hp-p2p dev`. `npm run admin-link` writes it. */
export const TRIAL = 'trial.json'

const Name = v.pipe(
  v.string(),
  v.regex(/^\p{L}[^/\p{C}]{0,49}$/u, 'a name begins with a letter, and has up to 50 characters and no slash')
)
const Domain = v.nullish(v.pipe(v.string(), v.regex(/^[a-z0-9-]+(\.[a-z0-9-]+)*$/, 'a domain is like app.example')))
const Settings = v.strictObject({
  /** It only gives new organizations their default addresses. */
  domain: Domain,
  organizations: v.record(
    Name,
    v.strictObject({
      address: v.pipe(v.string(), v.regex(/^https?:\/\/[^/\s]+$/, 'an address is like https://north.app.example')),
      link: v.strictObject({ key: v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/)), expires: v.number() })
    })
  )
})

const placeOf = (file) => new URL(file, import.meta.url)

/** Ends the script with a message, and without a stack trace. @type {(message: string) => never} */
export const fail = (message) => {
  console.error(message)
  process.exit(1)
}

function readJson(file) {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(readFileSync(placeOf(file))))
  } catch (error) {
    return fail(`${file} cannot be read as JSON in UTF-8: ${error.message}`)
  }
}

function check(file, settings) {
  const checked = v.safeParse(Settings, settings)
  if (checked.success) return checked.output
  return fail(`${file}: ${v.getDotPath(checked.issues[0]) ?? 'its content'}: ${checked.issues[0].message}`)
}

/** A missing deployment is an error, because a program without its organizations would shut all members out. */
export function readSettings(file) {
  const isNew = file === TRIAL && !existsSync(placeOf(file))
  return check(file, isNew ? { organizations: {} } : readJson(file))
}

export function writeSettings(file, settings) {
  writeFileSync(placeOf(`.${file}`), `${JSON.stringify(check(file, settings), null, 2)}\n`)
  renameSync(placeOf(`.${file}`), placeOf(file))
}

/** The first node of `hp-p2p dev`, which takes another port if a real node has the usual one. */
export function devAddress() {
  const file = '.devnet/devnet.json'
  return `http://localhost:${existsSync(placeOf(file)) ? readJson(file).basePort : 8080}`
}

/** Puts into the page's HTML what web/settings.ts reads. */
export function withPageSettings(html, settings) {
  if (!html.includes('</head>')) fail('web/index.html needs a </head>')
  const json = JSON.stringify(settings, null, 2).replaceAll('<', '\\u003c')
  return html.replace('</head>', () => `<script id="settings" type="application/json">\n${json}\n</script>\n</head>`)
}
