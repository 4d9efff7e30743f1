import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
  writeSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { LogFile } from '../../../src/contract/log-files.ts'

let parent: string
let path: string
let log: LogFile

const write = (text: string) => writeSync(log.open(), text)
const read = (file: string) => readFileSync(file, 'utf8')

beforeEach(() => {
  parent = mkdtempSync(join(tmpdir(), 'hp-rotation-'))
  mkdirSync(join(parent, 'node'))
  path = join(parent, 'node/log/a.log')
  log = new LogFile(join(parent, 'node/log'), 'a.log', 10, 2)
  write('before')
})
afterEach(() => {
  log.close()
  rmSync(parent, { recursive: true, force: true })
})

it.each(['create', 'nocreate'])('a log that logrotate renames with %s goes on in a new file', (mode) => {
  renameSync(path, `${path}.1`)
  if (mode === 'create') writeFileSync(path, '')
  write('after')
  expect([read(`${path}.1`), read(path)]).toEqual(['before', 'after'])
})

it('a log that logrotate truncates goes on at its start', () => {
  truncateSync(path)
  write('after')
  expect(read(path)).toBe('after')
})

it('a full log that was renamed is not rotated a second time, which would delete it', () => {
  write(' and more')
  renameSync(path, `${path}.1`)
  writeFileSync(path, '')
  write('after')
  expect([read(`${path}.1`), read(path)]).toEqual(['before and more', 'after'])
})

it('a log goes on in a new folder when its folder was renamed', () => {
  renameSync(join(parent, 'node/log'), join(parent, 'node/old'))
  write('after')
  expect([read(join(parent, 'node/old/a.log')), read(path)]).toEqual(['before', 'after'])
})

it('a log does not bring back the directory of a node that was moved', () => {
  renameSync(join(parent, 'node'), join(parent, 'moved'))
  write('!')
  expect([read(join(parent, 'moved/log/a.log')), existsSync(join(parent, 'node'))]).toEqual(['before!', false])
})
