/** Keeps a webhook's secrets out of the ledgers and off the operator's screen, if a response repeats them. */
import type { Webhook } from '../integrations/types.ts'

export const SECRET_PREFIX = 'whsec_'
/** The names of the headers and query parameters that carry credentials. */
const CREDENTIAL = /auth(?!or(?!i[sz]))|key(?!word)|token|secret|pass(?!enger)|cookie|^sig$|signature|app_?id/i
/** A shorter text could be in a response by chance. */
const SECRET_LENGTH_MIN = 8
/** No way of escaping changes letters and digits, and so many in a row give a secret away. */
const TELLING_PART = /[a-z0-9]{16,}/gi
const EXCERPT_LENGTH = 300

/** Returns the name of a secret that the body repeats. */
export function findLeak(webhook: Webhook, body: Buffer, isError: boolean): string | undefined {
  // Some APIs have their key in the path, and any event can provoke a 404 that quotes it.
  const inPath = (isError && new URL(webhook.url).pathname.match(/[\w-]{20,}/g)) || []
  const secrets = [...secretsOf(webhook), ...inPath.map((secret) => ({ name: "the URL's path", secret }))]
  return secrets.find(({ secret }) => formsOf(secret).some((form) => body.includes(form)))?.name
}

/** Returns the start of an error's body, as one line without control characters. Error pages often quote the path. */
export function excerptOf(webhook: Webhook, body: Buffer): string {
  const { pathname, searchParams } = new URL(webhook.url)
  const settings = [pathname, ...searchParams.values(), ...Object.values(webhook.headers)]
  const hidden = [...secretsOf(webhook).map(({ secret }) => secret), ...settings]
    .filter(({ length }) => length >= SECRET_LENGTH_MIN)
    .flatMap(formsOf)
    .sort((a, b) => b.length - a.length)
  const text = hidden.reduce((rest, form) => rest.replaceAll(form, '***'), body.toString())
  const line = text.replace(/[\s\p{Cc}\p{Cf}]+/gu, ' ').trim()
  return line.length > EXCERPT_LENGTH ? `${line.slice(0, EXCERPT_LENGTH).replace(/\p{Cs}$/u, '')}…` : line
}

function secretsOf({ url, headers, secret, previous }: Webhook): { name: string; secret: string }[] {
  const credentials = (kind: string, pairs: Iterable<[string, string]>) =>
    [...pairs]
      .filter(([name]) => CREDENTIAL.test(name))
      .flatMap(([name, value]) => secretsIn(name, value).map((secret) => ({ name: `the ${kind} ${name}`, secret })))
  return [
    { name: "the webhook's secret", secret: secret.slice(SECRET_PREFIX.length) },
    { name: "the webhook's previous secret", secret: previous?.secret.slice(SECRET_PREFIX.length) ?? '' },
    ...credentials('header', Object.entries(headers)),
    // A plus sign in a query may stand for itself or for a space.
    ...credentials('parameter', new URL(url).searchParams),
    ...credentials('parameter', new URL(url.replaceAll('+', '%2B')).searchParams)
  ].filter((each) => each.secret.length >= SECRET_LENGTH_MIN)
}

/** An echo may leave out the scheme of an Authorization header, decode Basic authentication, or show one cookie. */
function secretsIn(name: string, value: string): string[] {
  // Short cookies hold settings, such as a language, which a response may well repeat.
  if (name === 'cookie') return [value, ...(value.match(/(?<==)[^;]{16,}/g) ?? [])]
  const bare = value.replace(/^[a-z]+ +/i, '')
  if (!/^basic /i.test(value)) return [bare]
  const [user = '', ...rest] = Buffer.from(bare, 'base64').toString().split(':')
  const password = rest.join(':')
  // The user's name is the API key if the password is empty or a placeholder, such as X.
  return [bare, password.length > 1 ? password : user]
}

/** As it is, in a URL, in JSON that escapes slashes, and its longest part that survives any other escapes. */
function formsOf(secret: string): string[] {
  const parts = [...(secret.match(TELLING_PART) ?? [])].sort((a, b) => b.length - a.length)
  return [secret, encodeURIComponent(secret), secret.replaceAll('/', '\\/'), ...parts.slice(0, 1)]
}
