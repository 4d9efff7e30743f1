import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { encodeFrame } from '../../src/base/codec/frames.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { splitMessages } from '../../src/sdk/node/framing.ts'
import { needsLanguage } from '../helpers/projects.ts'

const wordsOf = (length: number): string[] =>
  length === 0 ? [''] : ['', ...wordsOf(length - 1).flatMap((word) => [...'\\ns\xff'].map((letter) => letter + word))]

const WORDS = wordsOf(6)
const INPUT = WORDS.map((word) => `\x1ea request ${word}\n`).join('')
const MEANINGS: Record<string, string> = { n: '\n', s: '\x1e', '\\': '\\' }
const EXPECTED = WORDS.map((word) =>
  /^(\\[ns\\]|[^\\])*$/.test(word) ? word.replace(/\\(.)/g, (_, letter: string) => `${MEANINGS[letter]}`) : null
)

function runPython(script: string): unknown {
  const head = 'import json, sys\nfrom python.framing import _split_messages\n'
  const options = { cwd: join(PACKAGE_DIR, 'src/sdk'), input: Buffer.from(INPUT, 'latin1') }
  const { stdout, stderr } = spawnSync('python3', ['-B', '-c', head + script], options)
  expect(`${stderr}`).toBe('')
  return JSON.parse(`${stdout}`)
}

it('the library for Node.js reads every short run of escapes', () => {
  expect(Array.from(splitMessages(INPUT), ({ payload }) => payload)).toEqual(EXPECTED)
})

it('the library for Python reads every short run of escapes', needsLanguage('python'), () => {
  const script = `payloads = [payload for _, payload, _ in _split_messages(sys.stdin.buffer.read())]
print(json.dumps([None if each is None else each.decode("latin1") for each in payloads]))`
  expect(runPython(script)).toEqual(EXPECTED)
})

// A message is read before its mark, so seconds for its escapes would use up another user's budget.
it('the library for Python makes no call for each escape', needsLanguage('python'), () => {
  const script = `calls = []
sys.setprofile(lambda *_: calls.append(1))
list(_split_messages(b"\\x1ea request " + b"\\\\n" * 100_000 + b"\\n"))
sys.setprofile(None)
print(len(calls))`
  expect(runPython(script)).toBeLessThan(10_000)
})

it('long payloads keep their bytes, wherever the special ones lie in a word', () => {
  const special = WORDS.slice(0, 1400).join('a').replaceAll('n', '\n').replaceAll('s', '\x1e')
  const random = randomBytes(5000).toString('latin1')
  for (const text of [special, random].flatMap((each) => [0, 1, 2, 3].map((cut) => each.slice(cut)))) {
    const payload = Buffer.from(`x${text}`, 'latin1').subarray(1)
    const frame = Buffer.from(encodeFrame({ id: 'a', kind: 'request', payload })).toString('latin1')
    const escaped = text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('\x1e', '\\s')
    expect(frame).toBe(`\x1ea request ${escaped}\n`)
    expect([...splitMessages(frame)]).toMatchObject([{ payload: text }])
  }
})
