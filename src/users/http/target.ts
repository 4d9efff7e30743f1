import { badRequest } from './errors.js'

export interface Target {
  /** As the caller sent it, with its escapes. */
  path: string
  /** Without the question mark. */
  query: string
}

const ABSOLUTE = /^https?:\/\/[^/?]*/i
const ESCAPE = /%([0-9a-f]{2})/gi

/** Splits a request's target. Nothing is normalised, so a path means here what it meant to a proxy. @throws HttpError */
export function parseTarget(url: string): Target {
  const [, path = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(url.replace(ABSOLUTE, '')) ?? []
  if (path === '' && ABSOLUTE.test(url)) return { path: '/', query }
  if (!path.startsWith('/')) throw badRequest('the path must begin with a slash')
  return { path, query }
}

/** Decodes a query as forms write it. The values are bytes, because a message need not be text. @throws HttpError */
export function parseQuery(query: string, names: readonly string[]): Map<string, Buffer> {
  const values = new Map<string, Buffer>()
  for (const pair of query.split('&').filter((each) => each !== '')) {
    const [name = '', ...rest] = pair.split('=')
    if (!names.includes(name)) {
      const known = names.length === 0 ? 'leave the query out' : `use only ${names.join(', ')}`
      throw badRequest(`this route has no parameter ${JSON.stringify(name.slice(0, 40))}: ${known}`)
    }
    if (values.has(name)) throw badRequest(`the parameter ${name} is given twice: give it once`)
    const spaced = rest.join('=').replaceAll('+', ' ')
    const value = spaced.replace(ESCAPE, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    values.set(name, Buffer.from(value, 'latin1'))
  }
  return values
}

/** @throws HttpError */
export function isSwitchedOn(parameters: ReadonlyMap<string, Buffer>, name: string): boolean {
  const value = parameters.get(name)?.toString() ?? 'false'
  if (['', 'true', '1'].includes(value)) return true
  if (['false', '0'].includes(value)) return false
  throw badRequest(`the parameter ${name} must be true or false, or have no value`)
}
