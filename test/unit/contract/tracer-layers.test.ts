import { readdirSync, readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

const FOLDER = 'src/contract/native/tracer'
const PUBLIC_FUNCTION = /^(?!static)\w[^;{(=\n]*?(\w+)\([^;{]*\) \{/gm

it("the tracer's files do not call each other in a circle", () => {
  const files = readdirSync(FOLDER)
    .filter((name) => name.endsWith('.c'))
    .map((name) => ({ name, code: readFileSync(`${FOLDER}/${name}`, 'utf8').replace(/\/\*.*?\*\//gs, '') }))
    .map((file) => ({ ...file, defined: [...file.code.matchAll(PUBLIC_FUNCTION)].map(([, name]) => name) }))
  expect(files.flatMap(({ defined }) => defined)).toContain('before_call')
  type File = (typeof files)[number]
  const calls = (file: File, other: File) =>
    other !== file && other.defined.some((name) => new RegExp(`\\b${name}\\(`).test(file.code))
  // Each pass removes the files that call none of the remaining ones.
  let left = files
  for (const _ of files) left = left.filter((file) => left.some((other) => calls(file, other)))
  expect(left.map(({ name }) => name)).toEqual([])
})
