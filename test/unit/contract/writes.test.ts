import fs from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { DEFAULT_LIMITS } from '../../../src/contract/limits.ts'
import { AnswerReader } from '../../../src/contract/resident/frames.ts'
import { applyWrites, parseWrites, WRITE_LIMITS } from '../../../src/contract/resident/writes.ts'
import type { Pages, Part } from '../../../src/sdk/node/write-ahead-log.ts'
import { encodeWrites } from '../../../src/sdk/node/write-frame.ts'
import { fixture, makeDir, makeExecution, makeRunner } from './helpers.ts'

const joinWrites = (name: string, pages: Pages) =>
  Buffer.concat(Array.from(encodeWrites(name, pages).chunks, (chunk) => Buffer.from(chunk)))
const bodyOf = (name: string, size = 6, offset = 2) => joinWrites(name, { size, parts: [[offset, Buffer.from('new')]] })

function makeState() {
  const dir = makeDir()
  for (const folder of ['state', 'cfg']) {
    fs.mkdirSync(join(dir, folder))
    fs.writeFileSync(join(dir, folder, 'db'), 'old bytes')
  }
  return { dir, read: (path: string) => fs.readFileSync(join(dir, path), 'utf8') }
}

describe('the frame "write"', () => {
  it('is carried out only if its execution ends well', async () => {
    const { dir, read } = makeState()
    const runner = makeRunner(process.execPath, { dir, args: [fixture('resident.cjs')], settings: ['resident=true'] })
    const run = (name: string, rest = '') =>
      runner.execute(makeExecution([[`write('write', '-', ${JSON.stringify(String(bodyOf(name)))}); ${rest}`]]))
    expect((await run('db', 'process.exit(3)')).reason).toBe('exit code 3')
    expect(read('state/db')).toBe('old bytes')
    expect(await run('db')).toMatchObject({
      reason: null,
      written: [{ name: 'db', parts: [{ offset: 2, bytes: { length: 3 } }] }]
    })
    expect(read('state/db')).toBe('olnewy')
    expect(await run('none')).toMatchObject({ reason: 'state/none could not be written for it: ENOENT', outputs: [] })
  })

  it('is read into the same memory in each execution, however it arrives in chunks', async () => {
    const { dir, read } = makeState()
    const runner = makeRunner(process.execPath, { dir, args: [fixture('resident.cjs')], settings: ['resident=true'] })
    const run = async (letter: string, length: number) => {
      const head = joinWrites('db', { size: length, parts: [[0, Buffer.alloc(length)]] }).subarray(0, -length)
      const body = `${JSON.stringify(head.toString('latin1'))} + '${letter}'.repeat(${length})`
      const { written } = await runner.execute(makeExecution([[`write('write', '-', ${body})`]]))
      expect(read('state/db')).toBe(letter.repeat(length))
      return written?.[0]
    }
    const [first, second] = [await run('a', 0x30000), await run('b', 0x20000)]
    expect(second?.parts[0]?.bytes.buffer).toBe(first?.parts[0]?.bytes.buffer)
    expect(first?.changes?.map(({ bytes }) => String(bytes))).toEqual(['a'.repeat(0x30000)])
  })

  it.each([512, 4096, 65_536])('is encoded whole in chunks, with pages of %i bytes on both sides of 4 GiB', (bytes) => {
    const parts = Array.from(
      { length: 2 ** 20 / bytes },
      (_, at): Part => [2 ** 32 + (at - 3) * bytes, Buffer.alloc(bytes, at)]
    )
    const pages = { size: 2 ** 33, parts }
    const expected = parts.flatMap(([offset, page]) => [
      Buffer.from(offset.toString(16).padStart(16, '0') + bytes.toString(16).padStart(8, '0'), 'hex'),
      page
    ])
    const body = joinWrites('db', pages)
    expect(body.equals(Buffer.concat([Buffer.from(`${2 ** 33} db\n`), ...expected]))).toBe(true)
    expect(encodeWrites('db', pages).length).toBe(body.length)
  })

  it('needs no permission to read the file', async () => {
    const { dir, read } = makeState()
    // No mode of a file has this effect on root.
    const { openSync } = fs
    const open = vi.spyOn(fs, 'openSync').mockImplementation((path, flags, mode) => {
      if (Number(flags) & fs.constants.O_RDWR) throw Object.assign(new Error('permission denied'), { code: 'EACCES' })
      return openSync(path, flags, mode)
    })
    onTestFinished(() => open.mockRestore())
    const changes = [{ offset: 2, bytes: Buffer.from('new') }]
    expect(await applyWrites([bodyOf('db')], dir, 100)).toMatchObject([{ changes }])
    expect(read('state/db')).toBe('olnewy')
  })

  it('changes nothing outside the state', async () => {
    const { dir, read } = makeState()
    const apply = (name: string) => applyWrites([bodyOf(name)], dir, 100)
    expect(await apply('../cfg/db')).toContain('malformed')
    fs.symlinkSync('../cfg/db', join(dir, 'state/soft'))
    expect(await apply('soft')).toContain('could not be written')
    fs.linkSync(join(dir, 'cfg/db'), join(dir, 'state/hard'))
    expect(await apply('hard')).toContain('could not be written')
    fs.renameSync(join(dir, 'state'), join(dir, 'moved'))
    fs.rmSync(join(dir, 'moved/hard'))
    fs.symlinkSync('cfg', join(dir, 'state'))
    expect(await apply('db')).toContain('could not be written')
    expect(read('cfg/db')).toBe('old bytes')
  })

  it('keeps to its limits, and is refused in a read', () => {
    expect(parseWrites([bodyOf('db', 101)], 100)).toBe('limit of 100 bytes for a file')
    expect(parseWrites([bodyOf('db', 6, 4)], 100)).toContain('malformed')
    const empties = Buffer.concat([Buffer.from('0 db\n'), Buffer.alloc(12 * (WRITE_LIMITS.parts + 1))])
    expect(parseWrites([empties], 100)).toContain('parts')
    const take = (text: string, onParty: (() => void) | null) => () =>
      new AnswerReader(makeExecution([]), DEFAULT_LIMITS, onParty).take(Buffer.from(text))
    expect(take('write - 1\n', null)).toThrow('in a read')
    expect(take(`write - ${WRITE_LIMITS.bytes + 1}\n`, () => {})).toThrow('limit')
    expect(take('write - 1\nx'.repeat(WRITE_LIMITS.frames + 1), () => {})).toThrow('limit')
  })

  it('gives a reason or parts within the file, whatever its bytes are', async () => {
    const good = bodyOf('db')
    await fc.assert(
      fc.property(fc.nat(good.length), fc.nat(255), fc.nat(good.length), (at, byte, cut) => {
        const body = Buffer.from(good)
        body[at] = byte
        const files = parseWrites([body.subarray(0, good.length - cut)], 100)
        if (typeof files === 'string') return true
        return files.every(({ size, parts }) => parts.every(({ offset, bytes }) => offset + bytes.length <= size))
      })
    )
  })
})
