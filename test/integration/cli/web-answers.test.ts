/** The web template's types of answers, as the compiler sees them beside what really arrives. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { FileAnswer } from '../../../src/sdk/node/file-answer.ts'
import { encode } from '../../../src/sdk/node/framing.ts'
import { parseAnswers } from '../../../src/sdk/testing/messages.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

/** What a call returns, and a use of its answer that would fail. */
const ANSWERS = [
  ['({ id: 1, due: new Date(0) })', 'due.getTime()'],
  ['[new Date(0), undefined] as const', 'at(0)!.getTime()'],
  ['({ price: { toJSON: () => "1.50", plus() {} } })', 'price.plus()'],
  ['new FileAnswer("a")', 'read()'],
  ['({ rows: [{ cents: 5n, note: undefined }] })', 'rows[0]!.cents + 1n'],
  ['({ key: Buffer.of(1) })', 'key.subarray()'],
  ['undefined', 'toString()']
]

it('an answer has the type of what arrives, and no method that is lost on the way', async () => {
  const dir = await makeTempDir()
  for (const name of ['api.ts', 'received.ts']) cpSync(join(PACKAGE_DIR, 'templates/web/src', name), join(dir, name))
  mkdirSync(join(dir, 'node_modules'))
  for (const name of ['valibot', '@types'])
    symlinkSync(join(PACKAGE_DIR, 'node_modules', name), join(dir, 'node_modules', name))
  const calls = ANSWERS.map(([made], index) => `c${index}: { schema: v.undefined(), run: () => ${made} }`)
  const contract = `import * as v from 'valibot'
import { FileAnswer } from ${JSON.stringify(join(PACKAGE_DIR, 'dist/sdk/contract.js'))}
const calls = { ${calls.join(', ')} }
export type Calls = typeof calls`
  writeFileSync(join(dir, 'contract.ts'), contract)
  const uses = ANSWERS.map(([made = '', wrong], index) => {
    const value: unknown = new Function('FileAnswer', `return ${made.replace(' as const', '')}`)(FileAnswer)
    const arrived = JSON.stringify(parseAnswers(encode('1', value, false), false)[0]?.value)
    // The compiler does not know that a member without a value may be missing.
    const literal = arrived.replace('"cents":5', '$&,"note":undefined')
    return `const a${index} = ${literal} satisfies Answer<'c${index}'> as Answer<'c${index}'>
// @ts-expect-error
a${index}.${wrong}`
  })
  writeFileSync(join(dir, 'use.ts'), ["import type { Answer } from './api.ts'", ...uses].join('\n'))
  const { compilerOptions } = JSON.parse(readFileSync(join(PACKAGE_DIR, 'templates/web/tsconfig.json'), 'utf8'))
  const config = { compilerOptions: { ...compilerOptions, types: ['node'] }, files: ['use.ts'] }
  writeFileSync(join(dir, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(dir, 'tsconfig.json'), JSON.stringify(config))
  const tsc = join(PACKAGE_DIR, 'node_modules/typescript-native/bin/tsc')
  expect(spawnSync(process.execPath, [tsc, '-p', dir], { encoding: 'utf8' })).toMatchObject({ stdout: '', status: 0 })
})
