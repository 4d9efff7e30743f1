/**
 * Recognises logins, and the requests that depend on one. A session may live in the server's memory, which only the server
 * for ledgers has. These are guesses by names: a request that looks like a login may be a write.
 */
import type { Header, HttpRequest, HttpResponse } from './message.ts'

const CREDENTIAL_HEADER = /cookie|auth|token|session|secret|api-?key|[-_]key$|^anki-sync$/
const CREDENTIAL_FIELD = /[?&][\w.-]*(auth|token|session|sid|key)[\w.-]*=/i
const LOGIN_PATH = /^[^?]*[/_.-](log[-_]?(in|on|out)|sign[-_]?(in|out)|auth(enticate)?|session|token)(?![a-z])/i
const LOGIN_PAGE = /^[^?]*\/(log[-_]?(in|on)|sign[-_]?in)(\.\w+|\/(password)?)?(\?|$)/i
const PASSWORD_FIELD = /(pass(word|wd|phrase)?|pwd?)(%5D|\])?("\s*:|=|"\r\n)/i
const LOGIN_BYTES_MAX = 4096
/** A shorter value is a preference or a counter, and no id. */
const ID_LENGTH_MIN = 8
const COOKIE = /^\s*([^=;\s]+)\s*=\s*([^;]*)/
const DELETION = /;\s*(max-age=(0|-\d+)\s*(;|$)|expires=[^;]*19[67]\d)/i

const valuesOf = (headers: Header[], wanted: string): string[] =>
  headers.flatMap(([name, value]) => (name === wanted ? value : []))

export const isCredentialHeader = (name: string): boolean => CREDENTIAL_HEADER.test(name)

export function hasCredentials({ headers, target }: HttpRequest): boolean {
  return headers.some(([name]) => isCredentialHeader(name)) || CREDENTIAL_FIELD.test(target)
}

/** True if the response sets an id in a cookie that the caller has not sent. */
export function setsFirstCookie(request: HttpRequest, response: HttpResponse): boolean {
  const sent = valuesOf(request.headers, 'cookie')
    .flatMap((header) => header.split(';'))
    .map((pair) => COOKIE.exec(pair)?.[1])
  return valuesOf(response.headers, 'set-cookie').some((cookie) => {
    const [, name, value = ''] = COOKIE.exec(cookie) ?? []
    return value.length >= ID_LENGTH_MIN && !sent.includes(name) && !DELETION.test(cookie)
  })
}

const hasPassword = ({ body }: HttpRequest): boolean =>
  body.length <= LOGIN_BYTES_MAX && PASSWORD_FIELD.test(body.toString('latin1'))

export function isLogin(request: HttpRequest, response: HttpResponse): boolean {
  return hasPassword(request) || LOGIN_PATH.test(request.target) || setsFirstCookie(request, response)
}

/** True for a login beyond doubt. A registration, which may hand out a cookie too, has another path. */
export function opensSession(request: HttpRequest, response: HttpResponse): boolean {
  return LOGIN_PAGE.test(request.target) && hasPassword(request) && valuesOf(response.headers, 'set-cookie').length > 0
}
