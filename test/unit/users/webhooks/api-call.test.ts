import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { unescape as decode } from 'node:querystring'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { InvalidCall, parseCall } from '../../../../src/users/webhooks/api-call.ts'

const BASE = 'https://api.example/v1/acct?api_key=k'
const callOf = (value: unknown, url = BASE) =>
  parseCall(
    { url, method: 'POST', headers: {} },
    Buffer.from(typeof value === 'string' ? value : JSON.stringify(value))
  )
const RUNS = process.env.HP_LONG ? { numRuns: 20_000 } : { numRuns: 2000, seed: 1 }

it.each<[unknown, string]>([
  [{ path: null, context: { url: 'x' } }, '/v1/acct?api_key=k'],
  [{ path: '/a/chat.post/' }, '/v1/acct/a/chat.post/?api_key=k'],
  [{ path: ['Mü ller', 17, '@me:send'] }, '/v1/acct/M%C3%BC%20ller/17/@me:send?api_key=k'],
  [{ query: { a: ['x&y=z', true], b: null } }, '/v1/acct?api_key=k&a=x%26y%3Dz&a=true']
])('%j has the target %s', (value, target) => {
  expect(callOf(value)).toEqual({ target })
})

it('nests the fields of a form, and rounds no number', () => {
  const form = callOf('{"form":{"n":12345678901234567890,"items":[{"price":1.10}],"m":{"a":"é 1"}}}').content
  expect(decode(String(form?.body))).toBe('n=12345678901234567890&items[0][price]=1.10&m[a]=é+1')
  const json = callOf('{"json":1, "js\\u006fn" : {"n": 12345678901234567890} ,"context":{"json":2}}').content
  expect(String(json?.body)).toBe('{"n": 12345678901234567890}')
})

it('sends exactly the JSON that was given', async () => {
  const isSent = (inner: unknown, context: unknown) =>
    [
      { context, json: [inner] },
      { json: [inner], context }
    ].every((value) => String(callOf(value).content?.body) === JSON.stringify([inner]))
  await fc.assert(fc.property(fc.jsonValue(), fc.jsonValue(), isSent), { ...RUNS, numRuns: RUNS.numRuns / 10 })
})

it('refuses what is not a call, and whatever would override the operator', () => {
  const values = [
    ...[null, 5, [], { headers: {} }, { method: 'DELETE' }, { url: 'a' }, { json: 1, form: {} }, { query: 'a=b' }],
    ...[['a/b'], [''], [null], {}, 'a'.repeat(8000)].map((path) => ({ path })),
    ...['api_key', 'API.KEY', 'api_key[0]', 'api[key', '[api_key]', ' api_key', '_method', '$httpHeaders'].flatMap(
      (name) => ['query', 'form', 'json'].map((part) => ({ [part]: { [name]: 'x' } }))
    ),
    { form: { ['a'.repeat(30_000)]: Array(10_000).fill(0) } }
  ]
  for (const value of values) expect(() => callOf(value), JSON.stringify(value).slice(0, 80)).toThrow(InvalidCall)
})

it('lets no spelling or nesting of a name stand for a fixed parameter or an override', () => {
  /** PHP cuts a name at its first bracket if that is closed. Rack 2 and qs also skip leading brackets. */
  const readingsOf = (name: string) => [
    name
      .replace(/^ +|\0.*/gs, '')
      .replace(/\[.*\].*/s, '')
      .replace(/[ .[]/g, '_'),
    /[^[\]]+/.exec(name)?.[0]
  ]
  const guarded = ['api_key', '_method', '$ct', '$userProject']
  const marks = ['', '[', ']', '[]', '[[]', '][', ' ', '\0']
  const names = [...guarded, 'api[key', '[method', '.method'].flatMap((word) =>
    marks.flatMap((before) => marks.map((after) => before + word + after))
  )
  const passed = names
    .flatMap((name) => [
      { [name]: 1 },
      { [name]: { a: 1 } },
      ...['', '[', ']'].map((top) => ({ [top]: { [name]: 1 } }))
    ])
    .flatMap((form) => {
      try {
        return [...new URLSearchParams(String(callOf({ form }).content?.body)).keys()]
      } catch (error) {
        if (error instanceof InvalidCall) return []
        throw error
      }
    })
  expect(passed.filter((name) => readingsOf(name).some((read = '') => guarded.includes(read)))).toEqual([])
  expect(callOf({ query: { metadata: { api_key: 1 }, 'expand[]': 'a', $filter: 'b' } }).target).toContain('filter=b')
})

it("sends no JSON that the operator's Content-Type would turn into unchecked form fields", () => {
  const callAs = (type: string, value: string) => () =>
    parseCall({ url: BASE, method: 'POST', headers: { 'content-type': type } }, Buffer.from(value))
  const json = '{"json":{"text":"&_method=DELETE&"}}'
  expect(callAs('application/x-www-form-urlencoded', json)).toThrow(InvalidCall)
  expect(callAs('application/x-www-form-urlencoded', '{"form":{}}')).not.toThrow()
  expect(callAs('application/vnd.api+json', json)).not.toThrow()
})

it("keeps every call below the operator's URL, however a server reads it", async () => {
  const tricks =
    '. .. / // \\ %2e %2F %252e %5c % ; ? # @ : & = + ． ‥ ／ ％ \r\n \t \0 \ud800 \u200b http: api_key'.split(' ')
  const atom = fc.oneof(
    fc.constantFrom(' ', ...tricks),
    fc.constantFrom('a', '..', '/'),
    fc.string({ unit: 'binary', maxLength: 2 })
  )
  const text = fc.array(atom, { maxLength: 4 }).map((atoms) => atoms.join(''))
  const value = fc.record({
    path: fc.oneof(text, fc.array(text, { maxLength: 3 })),
    query: fc.dictionary(text, text, { maxKeys: 2 })
  })
  const bases = fc.constantFrom(
    BASE,
    'http://api.example?api_key=k',
    'https://api.example:8443/v1/?api_key=',
    'https://api.example/a/b/?api_key=k&x'
  )
  /** A careless server decodes twice, normalizes, and drops path parameters and blanks. */
  const carelessly = (path: string) =>
    posix.normalize(
      decode(decode(path).normalize('NFKC'))
        .replaceAll('\\', '/')
        .replace(/[?#\0].*|;[^/]*|[\s+\u200b]/gs, '')
    )
  let accepted = 0
  const staysBelow = (url: string, given: unknown): void => {
    let target: string
    try {
      target = callOf(given, url).target
    } catch (error) {
      return void expect(error).toBeInstanceOf(InvalidCall)
    }
    accepted++
    const [base, called] = [new URL(url), new URL(target, url)]
    expect(target).toMatch(/^\/[!-~]*$/)
    expect(called.href).toBe(base.origin + target)
    expect([called.hash, called.searchParams.getAll('api_key')]).toEqual(['', base.searchParams.getAll('api_key')])
    for (const path of [called.pathname, carelessly(called.pathname)])
      expect(`${path}/`.startsWith(base.pathname.replace(/\/?$/, '/')), path).toBe(true)
  }
  await fc.assert(fc.property(bases, value, staysBelow), RUNS)
  expect(accepted).toBeGreaterThan(RUNS.numRuns / 5)
  // Random text rarely spells a disguised `..` and nothing else that is refused, so these are all tried.
  for (const dots of ['..', '%2e%2e', '‥', '％2e．'])
    for (const trick of ['', ' ', ...tricks])
      for (const path of [dots + trick, trick + dots, `${dots}${trick}a`]) {
        staysBelow(BASE, { path })
        staysBelow(BASE, { path: [path] })
      }
})

it.each(['docs/integrations.md', 'examples/payments/bin/contract.mjs'])(
  '%s addresses each call to one integration',
  (path) => {
    const emits = readFileSync(path, 'utf8').match(/ledger\.emit.*\{\s*path\b/g) ?? []
    expect(emits).not.toEqual([])
    for (const emit of emits) expect(emit).toMatch(/^ledger\.emitTo\(\[[\w.]+\],/)
  }
)
