import { Validator } from '@seriousme/openapi-schema-validator'
import { expect, it } from 'vitest'
import { createHttpService, type HttpParts } from '../../../../src/users/http/service/index.ts'
import { startHttp } from '../../../unit/users/http/helpers.ts'

interface Operation {
  parameters?: { name: string; in: string; $ref?: string }[]
  responses: Record<string, unknown>
}

const readDescription = async () => JSON.parse((await (await startHttp()).ask('/v1/openapi.json')).text)

it('the description that a node serves is valid OpenAPI', async () => {
  expect(await new Validator().validate(await readDescription())).toEqual({ valid: true })
})

it('the description has exactly the routes, methods and parameters of a node', async () => {
  const description = await readDescription()
  const paths: Record<string, Record<string, Operation>> = description.paths
  const described = Object.entries(paths).map(([path, operations]) => {
    const parameters = Object.values(operations)
      .flatMap((operation) => operation.parameters ?? [])
      .map((each) => description.components.parameters[each.$ref?.split('/').at(-1) ?? ''] ?? each)
    const names = new Set(parameters.filter((each) => each.in === 'query').map(({ name }) => name))
    return [path, Object.keys(operations).sort(), [...names].sort()]
  })
  // No route is called, so the parts of the node can be missing.
  const { routes } = createHttpService({
    config: { dir: '/', keys: {} },
    state: { metaDir: '/' },
    integrations: { onChange() {} }
  } as unknown as HttpParts)
  const served = routes.map(({ path, methods, parameters }) => [
    path,
    methods.map((method) => method.toLowerCase()).sort(),
    [...parameters].sort()
  ])
  expect(described.sort()).toEqual(served.sort())
})

it('the description has the fields of the facts and of an error', async () => {
  const { ask } = await startHttp()
  const { Info, Error: Fault } = (await readDescription()).components.schemas
  const info = JSON.parse((await ask('/v1/info')).text)
  expect(Object.keys(info)).toEqual(Info.required)
  expect(Object.keys(info.limits)).toEqual(Info.properties.limits.required)
  expect(Object.keys(JSON.parse((await ask('/v1/request')).text))).toEqual(Fault.required)
})

it('every body has a schema, without which generators leave it out', async () => {
  const bodies: object[] = []
  JSON.stringify((await readDescription()).paths, (key, value) => {
    if (key === 'content') bodies.push(...Object.values<object>(value))
    return value
  })
  expect([bodies.length > 0, bodies.filter((body) => !('schema' in body))]).toEqual([true, []])
})

it('names no operation `request`, which is a method of the base class of openapi-generator’s TypeScript client', async () => {
  expect(JSON.stringify(await readDescription())).toContain('"operationId":"sendRequest"')
})
