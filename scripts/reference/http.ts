/** Makes the page of the users' routes from protocols/openapi.json, which test/unit/users/http ties to the server. */
import { readFileSync } from 'node:fs'
import { blocks, table } from './markdown.ts'

interface Described {
  $ref?: string
  description?: string
}

interface Parameter extends Described {
  name: string
  in: string
  required?: boolean
}

interface Response extends Described {
  headers?: Record<string, Described>
}

interface Operation extends Described {
  summary: string
  parameters?: Parameter[]
  requestBody?: Described
  responses: Record<string, Response>
}

export interface ApiDescription {
  paths: Record<string, Record<string, Operation>>
  components: {
    'x-errors': { status: number; error: string; effect: string; description: string }[]
    parameters: Record<string, Parameter>
    responses: Record<string, Response>
  }
}

const API: ApiDescription = JSON.parse(readFileSync(new URL('../../protocols/openapi.json', import.meta.url), 'utf8'))

const resolve = <Part extends Described>(part: Part, shared: Record<string, Part>): Part =>
  shared[part.$ref?.split('/').at(-1) ?? ''] ?? part

const textOf = ({ description = '' }: Described): string =>
  description.replace(/protocols\/[\w-]+\.md/g, (page) => `[${page}](../../${page})`)

function describeResponse([status, response]: [string, Response]): string[] {
  const headers = Object.entries(response.headers ?? {}).map(
    ([name, header]) => `Header \`${name}\`: ${textOf(header)}`
  )
  return [status, [textOf(response), ...headers].join('<br>')]
}

const parametersOf = ({ parameters = [] }: Operation): Parameter[] =>
  parameters.map((each) => resolve(each, API.components.parameters))

/** The headers that several routes take. The page describes each once. */
const COMMON_HEADERS = new Set(
  Object.values(API.paths)
    .flatMap((operations) => Object.values(operations).flatMap(parametersOf))
    .filter((each, index, all) => each.in === 'header' && all.indexOf(each) < index)
)

const isStandard = ({ name }: Parameter): boolean => name === 'Range' || name.startsWith('If-')

/** Another page explains these routes and parameters, so this one links to it. */
const GUIDES: Record<string, string> = {
  'Idempotency-Key': 'Makes the call [safe to repeat](../http.md#retrying-a-request).',
  'POST /v1/request':
    'The body is one message, or with `HP-User` and `HP-Signature` a signed batch. See [who the caller is](../http.md#who-the-caller-is).',
  'PUT /v1/upload/{name}': 'See [the guide](../integrations.md#call-the-contract).',
  'GET /v1/read':
    'See [who the caller is](../http.md#who-the-caller-is), and [what a read sees](../http.md#reading-your-own-writes).',
  'GET /v1/info': '[openapi.json](../../protocols/openapi.json) describes the fields.'
}

function describeRoute(title: string, operation: Operation, previous?: Operation): string {
  const parameters = parametersOf(operation)
  const common = parameters.filter((each) => COMMON_HEADERS.has(each)).map(({ name }) => `\`${name}\``)
  const isLikePrevious = operation.description !== undefined && operation.description === previous?.description
  const names = parameters.map(({ name }) => `\`${name}\``).join(', ')
  const standard = parameters.filter(isStandard).map(({ name }) => `\`${name}\``)
  const inputs = parameters
    .filter((each) => !COMMON_HEADERS.has(each) && !isStandard(each))
    .map((each) => [
      `\`${each.name}\``,
      each.in + (each.required ? ', required' : ''),
      GUIDES[each.name] ?? textOf(each)
    ])
  if (operation.requestBody !== undefined) inputs.unshift(['', 'body', textOf(operation.requestBody)])
  const successes = Object.entries(operation.responses).filter(([status]) => Number(status) < 400 && status !== '204')
  const isSpecial = successes.length > 1 || successes.some(([, { headers }]) => headers !== undefined)
  if (isLikePrevious)
    return blocks(`## ${title}`, `${operation.summary}. Otherwise like the route above, but with only ${names}.`)
  return blocks(
    `## ${title}`,
    `${operation.summary}. ${GUIDES[title] ?? textOf(operation)}`.trim(),
    table(['Name', 'In', 'Meaning'], inputs),
    standard.length === 0 ? '' : `These work as usual in HTTP: ${standard.join(', ')}.`,
    common.length === 0 ? '' : `[Common headers](#common-headers): ${common.join(', ')}.`,
    isSpecial ? table(['Status', 'Response'], successes.map(describeResponse)) : ''
  )
}

/** The `effect` and the `reason` of most errors say all. These have a limit or a rule, so the page explains them. */
const EXPLAINED_ERRORS = [
  'expiry_too_far',
  'foreign_origin',
  'foreign_host',
  'too_large',
  'encoded_body',
  'key_reused',
  'contract_error',
  'cancelled',
  'answers_dropped',
  'no_receipt'
]

function describeErrors(): string {
  const rows = API.components['x-errors']
    .filter(({ error }) => EXPLAINED_ERRORS.includes(error))
    .map((each) => [String(each.status), `\`${each.error}\``, `\`${each.effect}\``, textOf(each)])
  return blocks(
    table(['Status', '`error`', '`effect`', 'Meaning'], rows),
    'For the other errors, `reason` names the cause. [openapi.json](../../protocols/openapi.json) lists them all under `x-errors`.'
  )
}

export function describeHttpRoutes(): string {
  const routes = Object.entries(API.paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, operation]) => ({ title: `${method.toUpperCase()} ${path}`, operation }))
  )
  const headers = [...COMMON_HEADERS].map((each) => [`\`${each.name}\``, textOf(each)])
  return `# HTTP routes

Every node serves these routes on its user port (\`pubport\`). [HTTP](../http.md) shows how to use them.
Paths outside \`/v1/\` belong to the program's [web page](../http.md#a-web-page).
A *batch* is one or more requests that a user signs together. Status 204 means that the contract gave no answer.

${blocks(...routes.map(({ title, operation }, index) => describeRoute(title, operation, routes[index - 1]?.operation)))}

## Common headers

${table(['Header', 'Meaning'], headers)}

## Errors

An error's \`effect\` says [whether the request ran, and what to do](../http.md#errors).

${describeErrors()}
`
}
