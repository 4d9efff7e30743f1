import { execFileSync } from 'node:child_process'
import { appendFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { LogReader, parseLogLine, readLastLines } from '../../../../src/base/logs/index.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'

const makePath = async (): Promise<string> => join(await makeTempDir(), 'x.log')

it('the last lines reach into the rotated file, and begin with a whole line', async () => {
  const path = await makePath()
  writeFileSync(`${path}.1`, 'one\ntwo\r\n')
  writeFileSync(path, 'three\nfour')
  expect(await readLastLines(path, 3, 100)).toEqual(['two', 'three', 'four'])
  expect(await readLastLines(path, 3, 7)).toEqual(['four'])
  expect(await readLastLines(path, 0, 100)).toEqual([])
})

it('a follower keeps up with creation, rotation, truncation and endless lines', async () => {
  const path = await makePath()
  const reader = new LogReader(path)
  onTestFinished(() => reader.close())
  const drain = async (): Promise<string[]> => {
    const lines: string[] = []
    for (let turn = 0; turn < 6; turn++) lines.push(...(await reader.next()))
    return lines
  }
  expect(await reader.last(10, 100)).toEqual([])
  writeFileSync(path, 'a\nha')
  expect(await reader.next()).toEqual(['a'])
  appendFileSync(path, 'lf\n')
  renameSync(path, `${path}.1`)
  writeFileSync(path, 'rotated\n')
  expect(await drain()).toEqual(['half', 'rotated'])
  writeFileSync(path, 'cut')
  expect(await drain()).toEqual(['cut'])
  appendFileSync(path, 'x'.repeat(300_000))
  expect((await drain()).map(({ length }) => length)).toEqual([262_144, 37_856])
})

it('a link or a named pipe is no log', async () => {
  const path = await makePath()
  writeFileSync(path, 'secret\n')
  symlinkSync(path, `${path}.link`)
  execFileSync('mkfifo', [`${path}.pipe`])
  for (const kind of ['link', 'pipe']) expect(await readLastLines(`${path}.${kind}`, 5, 100)).toEqual([])
})

it.each(['null', '7', '{"level":30', '{"level":30,"time":1e99}'])('%s stays plain text', (text) => {
  expect(parseLogLine(text)).toEqual({ timeMs: null, level: null, text })
})
