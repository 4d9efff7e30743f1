import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readContractJson } from '../../../src/cli/project/contract-json.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

async function read(content: string | Buffer) {
  const folder = join(await makeTempDir(), 'My Project')
  await mkdir(folder)
  await writeFile(join(folder, 'contract.json'), content)
  return await readContractJson(folder)
}

it('needs only the binary, and takes a file as Windows saves it', async () => {
  expect(await read('\uFEFF{\r\n\t"$schema": "x",\r\n\t"binary": "node"\r\n}\r\n')).toEqual({
    name: 'my-project',
    description: '',
    binary: 'node',
    binargs: [],
    sample: ['hello']
  })
})

it.each<[string | Buffer, string]>([
  [Buffer.from('\uFEFF{}', 'utf16le'), 'save it as UTF-8'],
  [Buffer.from('{"binary": "Zähler"}', 'latin1'), 'is not UTF-8'],
  ['{\n"binary": "a",\n}', 'is not JSON: line 3, column 1: property name expected'],
  ['{"binary": "a", "binary": "b"}', '"binary" appears twice'],
  ['[]', 'must hold one JSON object: { "binary": ... }'],
  ['{}', 'binary is missing: put in what to start'],
  ['{"binary": "a", "Samples": []}', 'unknown key "Samples": did you mean "sample"?'],
  ['{"binary": "a", "network": true}', 'did you mean "sandboxnetwork"?'],
  [
    '{"binary": "a", "version": "1"}',
    'unknown key "version": remove it (docs/reference/contract-json.md lists the keys)'
  ],
  ['{"binary": "a", "sandbox": "off"}', 'a key of hp.cfg that only an operator sets'],
  ['{"binary": "a", "sandboxnetwork": true}', 'sandboxnetwork must be one of none, host; it is true'],
  ['{"binary": "a", "build": "make"}', 'build must be a command as an array of strings, such as ["make"]'],
  ['{"binary": "a", "name": "My App"}', 'name must be 1 to 64 lower-case letters, digits and hyphens; it is "My App"']
])('explains the mistake in %j', async (content, words) => {
  await expect(read(content)).rejects.toThrow(words)
})

it('names all mistakes together, each with the file', async () => {
  const message = await read('{"sample": 1, "colour": 2}').catch((error: Error) => error.message)
  expect(String(message).split('\n')).toEqual(Array(3).fill(expect.stringMatching(/My Project\/contract\.json: /)))
})
