import { readdirSync, readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import type { ApiDescription } from '../../../../scripts/reference/http.ts'
import type { RefusalCode } from '../../../../src/engine/api/data.ts'
import { errorOfRefusal } from '../../../../src/users/events/by-http.ts'
import type { Refusal } from '../../../../src/users/events/types.ts'
import { errorOfOutcome, errorOfRead } from '../../../../src/users/http/api/outcomes.ts'
import type { HttpError } from '../../../../src/users/http/errors.ts'
import { ReadError, type ReadErrorCode } from '../../../../src/users/reads/types.ts'
import type { NotExecuted, Unknown } from '../../../../src/users/requests/types.ts'

const ROOT = new URL('../../../../', import.meta.url)
const read = (path: string): string => readFileSync(new URL(path, ROOT), 'utf8')
const { paths, components }: ApiDescription = JSON.parse(read('protocols/openapi.json'))
const operations = Object.values(paths).flatMap((each) => Object.values(each))

/** The compiler refuses a list that lacks a member of the union, so a new code must be added here. */
const all =
  <Code>() =>
  <List extends Code[]>(...codes: List & ([Code] extends [List[number]] ? unknown : never)): Code[] =>
    codes

const REFUSED = all<RefusalCode>()(
  'malformed',
  'other_network',
  'bad_signature',
  'expiry_too_far',
  'too_large',
  'not_updated',
  'catching_up',
  'busy',
  'too_many',
  'stopping'
)
const NOT_EXECUTED = all<NotExecuted['code']>()('expired', 'void', 'failed')
const UNKNOWN = all<Unknown['code']>()(
  'cancelled',
  'stopping',
  'busy',
  'dropped',
  'forgotten',
  'answers_missing',
  'answers_dropped'
)
const READS = all<ReadErrorCode>()('off', 'busy', 'unavailable', 'failed')
/** The route itself finds a malformed subscription, and answers 400. */
const SUBSCRIPTIONS = all<Exclude<Refusal['code'], 'bad_request'>>()(
  'off',
  'busy',
  'unavailable',
  'failed',
  'contract_error',
  'not_public',
  'expired',
  'stopping',
  'internal'
)

/** The errors whose code comes from another part of the node. */
function passedOn(): HttpError[] {
  const reason = ''
  return [
    ...[...REFUSED, 'key_reused'].map((code) => errorOfOutcome({ status: 'refused', code, reason }, '')),
    ...NOT_EXECUTED.map((code) => errorOfOutcome({ status: 'not_executed', code, reason }, '')),
    ...UNKNOWN.map((code) => errorOfOutcome({ status: 'unknown', code, reason }, '')),
    ...READS.map((code) => errorOfRead(new ReadError(code, reason))),
    ...SUBSCRIPTIONS.map((code) =>
      errorOfRefusal({ code, reason, isFinal: ['failed', 'contract_error', 'not_public'].includes(code) })
    )
  ]
}

const sources = ['src/users/', 'src/engine/replication/', 'src/governance/', 'src/operator/'].flatMap((folder) =>
  readdirSync(new URL(folder, ROOT), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => ({ name, text: read(folder + name) }))
)

/** Each `new HttpError(…)` of the source, with its arguments. */
const thrown = sources.flatMap(({ name, text }) =>
  [...text.matchAll(/new HttpError\(((?:[^()]|\([^()]*\))*)\)/g)].map(([, args = '']) => {
    const [, status, code] = /^\s*(\d+),\s*'(\w+)'/.exec(args) ?? []
    return { name, status, code, effect: /effect: '(\w+)'/.exec(args)?.[1] ?? 'refused' }
  })
)

it('the description lists exactly the errors of the server, with their statuses and effects', () => {
  expect(thrown).toHaveLength(sources.flatMap(({ text }) => text.match(/new HttpError\(/g) ?? []).length)
  const computing = new Set(thrown.filter(({ code }) => code === undefined).map(({ name }) => name))
  expect([...computing].sort()).toEqual(['events/by-http.ts', 'http/api/outcomes.ts'])
  const served = new Set([
    // `gone` is for a caller who has hung up, and is never sent.
    ...thrown
      .filter(({ code }) => code !== undefined && code !== 'gone')
      .map((each) => `${each.status} ${each.code} ${each.effect}`),
    ...passedOn().map(({ status, code, details }) => `${status} ${code} ${details.effect ?? 'refused'}`)
  ])
  const described = components['x-errors'].map(({ status, error, effect }) => `${status} ${error} ${effect}`)
  expect(described.sort()).toEqual([...served].sort())
})

it('the routes name the status of each error, except those for a wrong path, method, range, expectation, node or head', () => {
  const named = operations
    .flatMap(({ responses }) => Object.keys(responses).map(Number))
    .filter((status) => status >= 400)
  expect(new Set([...named, 404, 405, 416, 417, 421, 431])).toEqual(
    new Set(components['x-errors'].map(({ status }) => status))
  )
})

it('the description has exactly the headers that the routes read', () => {
  const texts = sources.filter(({ name }) =>
    /^(http\/(api\/|ranges)|events\/by-http|integrations\/(upload|spool))/.test(name)
  )
  const used = texts.flatMap(({ text }) => text.match(/(?<=\bheader\(')[\w-]+/g) ?? [])
  const parameters = [...operations.flatMap((each) => each.parameters ?? []), ...Object.values(components.parameters)]
  const described = parameters.filter((each) => each.in === 'header').map(({ name }) => name.toLowerCase())
  // OpenAPI describes `Accept` by the media types of the responses, and these others by the body.
  expect(
    new Set([...described, 'accept', 'content-type', 'transfer-encoding', 'content-length', 'content-encoding'])
  ).toEqual(new Set(used))
})
