import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import { createConfigSchema } from '../../scripts/reference/config-schema.ts'
import { createProgram } from '../../src/cli/start/program.ts'
import * as client from '../../src/client/index.ts'
import * as nodeClient from '../../src/client/node.ts'
import * as page from '../../src/client/page/index.ts'
import * as sealing from '../../src/client/seal.ts'
import * as library from '../../src/index.ts'
import * as contract from '../../src/sdk/contract.ts'
import * as testing from '../../src/sdk/testing.ts'
import { REMOVED } from './removed-surface.ts'

/** The public interface, as test/fixtures/releases records it for each release. */
export interface Surface {
  /** The commands by name; '' is the program itself. */
  commands: Record<string, CommandSurface>
  /** The exports of each entry point, without types. */
  exports: Record<string, string[]>
  /** The JSON schema of hp.cfg. */
  config: ConfigSchema
  answers: RecordedAnswer[]
  /** The answers of a node that has integrations. */
  officeAnswers?: RecordedAnswer[]
  /** The HTTP routes of the users' port, such as 'GET /v1/info', with their parameters and headers. */
  routes?: Record<string, string[]>
  userAnswers?: (UserQuestion & { status: number; shape: Shape })[]
}

export interface UserQuestion {
  method: 'GET' | 'POST'
  path: string
  body?: string
}

interface OpenApi {
  paths: Record<string, Record<string, { parameters?: { name?: string; $ref?: string }[] }>>
  components: { parameters: Record<string, { name: string }> }
}

interface CommandSurface {
  /** '<dir>', '[file]', '<dir...>' */
  arguments: string[]
  /** The options by their flags, such as '-n, --nodes'. */
  options: Record<string, { takes: 'nothing' | 'perhaps a value' | 'a value'; choices?: string[] }>
}

interface ConfigSchema {
  required: string[]
  properties: Record<string, Record<string, unknown>>
}

/** One request to the admin socket, and the shape of what came back. */
export interface RecordedAnswer {
  method: 'GET' | 'POST'
  /** The path, with placeholders in braces for values that differ between networks. */
  path: string
  body?: Record<string, unknown>
  shape: Shape
}

/** The names and types of a JSON value; 'null' where nothing more is known. A name ends with `?` if some items of a list lack it. */
export type Shape = string | [Shape] | { [name: string]: Shape }

function describeCommand(command: Command): CommandSurface {
  return {
    arguments: command.registeredArguments.map(({ required, variadic }) => {
      const word = variadic ? 'value...' : 'value'
      return required ? `<${word}>` : `[${word}]`
    }),
    options: Object.fromEntries(
      command.options.map((option) => [
        [option.short, option.long].filter((flag) => flag !== undefined).join(', '),
        {
          takes: option.required ? 'a value' : option.optional ? 'perhaps a value' : 'nothing',
          ...(option.argChoices === undefined ? {} : { choices: option.argChoices })
        }
      ])
    )
  }
}

function listCommands(command: Command, words: string[] = []): [string, CommandSurface][] {
  const below = command.commands.flatMap((each) => listCommands(each, [...words, each.name()]))
  return [[words.join(' '), describeCommand(command)], ...below]
}

function listRoutes(): Record<string, string[]> {
  const file = new URL('../../protocols/openapi.json', import.meta.url)
  const { paths, components } = JSON.parse(readFileSync(file, 'utf8')) as OpenApi
  const routes: Record<string, string[]> = {}
  for (const [path, methods] of Object.entries(paths)) {
    for (const [method, { parameters = [] }] of Object.entries(methods)) {
      routes[`${method.toUpperCase()} ${path}`] = parameters.map(
        ({ name, $ref = '' }) => name ?? components.parameters[$ref.replace(/.*\//, '')]?.name ?? $ref
      )
    }
  }
  return routes
}

const program = await createProgram()

/** All but the answers, of this version. */
export function readSurface(): Omit<Surface, 'answers' | 'officeAnswers' | 'userAnswers'> {
  return {
    commands: Object.fromEntries(listCommands(program)),
    exports: {
      '.': Object.keys(library).sort(),
      './client': Object.keys(nodeClient).sort(),
      './client in a browser': Object.keys(client).sort(),
      './seal': Object.keys(sealing).sort(),
      './page': Object.keys(page).sort(),
      './contract': Object.keys(contract).sort(),
      './testing': Object.keys(testing).sort()
    },
    routes: listRoutes(),
    config: JSON.parse(JSON.stringify(createConfigSchema())) as ConfigSchema
  }
}

function merge(one: Shape, other: Shape): Shape {
  if (one === 'null') return other
  if (typeof one === 'string' || typeof other === 'string') return one
  if (Array.isArray(one) || Array.isArray(other)) {
    return Array.isArray(one) && Array.isArray(other) ? [merge(one[0], other[0])] : one
  }
  const names = new Set([...Object.keys(one), ...Object.keys(other)].map((name) => name.replace(/\?$/, '')))
  const partOf = (shape: Record<string, Shape>, name: string) => shape[name] ?? shape[`${name}?`] ?? 'null'
  return Object.fromEntries(
    [...names].map((name) => [
      name in one && name in other ? name : `${name}?`,
      merge(partOf(one, name), partOf(other, name))
    ])
  )
}

/** An answer has these fields only at some moments: `agreement` is absent until the next ledger has closed. */
const TRANSIENT = ['agreement']

export function shapeOf(value: unknown): Shape {
  if (value === null) return 'null'
  if (Array.isArray(value)) return [value.map(shapeOf).reduce(merge, 'null')]
  if (typeof value !== 'object') return typeof value
  return Object.fromEntries(
    Object.entries(value).map(([name, part]) => [TRANSIENT.includes(name) ? `${name}?` : name, shapeOf(part)])
  )
}

/** Lists the paths at which a value lacks a part of the shape. Additional fields are allowed. */
export function findMissing(shape: Shape, value: unknown, path = 'answer'): string[] {
  if (value === undefined) return REMOVED.fields.some((end) => path.endsWith(end)) ? [] : [`${path} is gone`]
  if (shape === 'null' || value === null) return []
  if (typeof shape === 'string') return typeof value === shape ? [] : [`${path} is no ${shape} any more`]
  if (Array.isArray(shape)) {
    if (!Array.isArray(value)) return [`${path} is no list any more`]
    return value.flatMap((part, index) => findMissing(shape[0], part, `${path}[${index}]`))
  }
  const parts = value as Record<string, unknown>
  return Object.entries(shape).flatMap(([name, part]) => {
    const found = name.endsWith('?') ? (parts[name.slice(0, -1)] ?? null) : parts[name]
    return findMissing(part, found, `${path}.${name}`)
  })
}
