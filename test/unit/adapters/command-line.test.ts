import { execFileSync } from 'node:child_process'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { parseArguments, toArguments } from '../../../src/adapters/arguments.ts'
import { type AdaptedCommand, checkOption } from '../../../src/adapters/options.ts'
import { ARGUMENTS_MAX, LINE_BYTES_MAX, parseCommandLine } from '../../../src/adapters/stdio/command-line.ts'
import { adapterOptionsOption } from '../../../src/cli/project/adapters/choice.ts'

const parse = (message: string | Buffer, subcommands?: string[]) => parseCommandLine(Buffer.from(message), subcommands)

describe('a command line', () => {
  it('is split as a shell splits it', async () => {
    const text = (...units: string[]) => fc.string({ unit: fc.constantFrom('a', 'à', '日', ' ', '\t', ...units) })
    const part = fc.oneof(
      text("\\'", '\\"', '\\\\', '\\ ', '\\\n', '\\$', '\\é'),
      text('"', '\\', '\n', '$(a)').map((inner) => `'${inner}'`),
      text("'", '\\"', '\\\\', '\\a', '\\$', '\\`', '\n', '\\\n').map((inner) => `"${inner}"`)
    )
    const lines = (await fc.sample(fc.array(part), { seed: 1, numRuns: 200 })).map((parts) => parts.join(''))
    const input = lines.map((line) => `printf '%s|' '@' ${line}\n`).join('')
    const printed = execFileSync('sh', { input, env: {} }).toString().split('@|').slice(1)
    expect(lines.map((line) => parse(line).args)).toEqual(printed.map((words) => words.split('|').slice(0, -1)))
  })

  it.each([
    ['', [], ''],
    ['\nonly input', [], 'only input'],
    ['$HOME * ~ `id` #1 a;b >c', ['$HOME', '*', '~', '`id`', '#1', 'a;b', '>c'], ''],
    ["\ufeffadd 'a b'\r\nit's\r\n", ['add', 'a b'], "it's\r\n"],
    ['[.a]', ['[.a]'], ''],
    ['["a\\n]", "", "é"]\n["b"]', ['a\n]', '', 'é'], '["b"]'],
    ['[\r\n  "a"\r\n]\r\nb', ['a'], 'b']
  ])('%j gives %j, and the input %j', (message, args, input) => {
    expect(parse(message)).toMatchObject({ args, input: Buffer.from(input) })
  })

  it('leaves a large binary input alone', () => {
    const input = Buffer.alloc(2 * LINE_BYTES_MAX, Buffer.of(255, 0, 39))
    expect(parse(Buffer.concat([Buffer.from('put\n'), input])).input.equals(input)).toBe(true)
  })

  it.each([
    ['close the quote', "add it's"],
    ['with a backslash', 'add \\'],
    ['array of strings', '["add", 7]'],
    ['array of strings', '["add"] 7'],
    ['without NUL', 'a\0b'],
    ['UTF-8', '["\\ud800"]'],
    ['UTF-8', Buffer.of(255)],
    ['send long data', 'a'.repeat(LINE_BYTES_MAX + 1)],
    ['send long data', `"${'a'.repeat(LINE_BYTES_MAX)}"`],
    ['send long data', `["${'a'.repeat(LINE_BYTES_MAX)}"]`],
    ['send long data', 'a '.repeat(ARGUMENTS_MAX + 1)]
  ])('is refused with "%s"', (words, message) => {
    expect(() => parse(message)).toThrow(words)
  })

  it.each(['\nlist a\nrest', '\ufeff \r\n\r\n["list", "a"]\nrest'])(
    '%j skips the empty lines before a subcommand',
    (message) => {
      expect(parse(message, ['list'])).toEqual({ args: ['list', 'a'], input: Buffer.from('rest') })
    }
  )

  it('must begin with a listed subcommand', () => {
    const listed = ['list', 'remote add']
    for (const line of ['list -a', '["remote", "add", "x"]']) expect(parse(line, listed)).toEqual(parse(line))
    for (const line of ['', 'lists', '-c x list', 'remote rm', '"remote add"', '\n\nrm'])
      expect(() => parse(line, listed)).toThrow('one of these subcommands: list, remote add')
  })
})

describe("a command's options", () => {
  it('pass through the arguments at their largest', () => {
    const subcommands = Array.from({ length: 230 }, (_, at) => `zähle ${at},%`)
    const disposable = Array.from({ length: 32 }, (_, at) => `${at}/`)
    const options = { input: 'arguments', lines: true, subcommands, disposable } as const
    const command: AdaptedCommand = { name: 'stdio', options, words: ['tool'] }
    expect(parseArguments(toArguments(command))).toEqual(command)
    expect(toArguments(command).length).toBeLessThan(64)
    expect(checkOption('subcommands', [])).toContain('one or more')
    expect(checkOption('scratch', false)).toContain('is gone: remove it')
  })

  it('can be given by --adapter-option', () => {
    const read = (...pairs: string[]) =>
      pairs.reduce<unknown>((all, pair) => adapterOptionsOption().parseArg?.(pair, all), undefined)
    expect(read('input=arguments', 'stderr=true', 'linger=0', 'subcommands=a,b c', 'local=["state/a"]')).toEqual({
      input: 'arguments',
      stderr: true,
      linger: 0,
      subcommands: ['a', 'b c'],
      local: ['state/a']
    })
    expect(() => read('input=args')).toThrow('"stdin" or "arguments"')
  })
})
