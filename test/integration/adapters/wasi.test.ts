import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { findBestSandbox } from '../../helpers/sandbox-lack.ts'
import { secretOf, useAdapter } from '../../unit/adapters/world-helpers.ts'
import { makeDir } from '../../unit/contract/helpers.ts'

const sized = (bytes: number[]) => [bytes.length, ...bytes]
const text = (word: string) => sized([...Buffer.from(word)])
const section = (id: number, ...items: number[][]) => [id, ...sized([items.length, ...items.flat()])]
const constant = (value: number) => [0x41, value]
const load = (address: number) => [...constant(address), 0x29, 0, 0]
const call = (index: number, ...args: number[]) => [...args.flatMap(constant), 0x10, index, 0x1a]
const [I32, AND, OR, STORE, END] = [0x7f, 0x83, 0x84, [0x37, 0, 0], 0x0b]

/** Prints a number of eight random digits. Its memory holds the vector for fd_write, the digits, and two masks. */
const MEMORY = [16, 0, 0, 0, 8, ...Array(19).fill(0), ...Array(8).fill(7), ...Buffer.from('10000000')]
const DIGITS = [...constant(16), ...load(16), ...load(24), AND, ...load(32), OR, ...STORE]
const MODULE = [
  ...Buffer.from('\0asm\x01\0\0\0'),
  ...section(1, [0x60, 2, I32, I32, 1, I32], [0x60, 4, I32, I32, I32, I32, 1, I32], [0x60, 0, 0]),
  ...section(
    2,
    ...['random_get', 'fd_write'].map((name, type) => [...text('wasi_snapshot_preview1'), ...text(name), 0, type])
  ),
  ...section(3, [2]),
  ...section(5, [0, 1]),
  ...section(7, [...text('memory'), 2, 0], [...text('_start'), 0, 2]),
  ...section(10, sized([0, ...call(0, 16, 8), ...DIGITS, ...call(1, 1, 0, 1, 8), END])),
  ...section(11, [0, ...constant(0), END, ...sized(MEMORY)])
]

const makeNode = useAdapter()

it("draws a module's bytes from the ledger's secret, with and without a sandbox", { timeout: 120_000 }, async () => {
  const file = join(makeDir(), 'app.wasm')
  writeFileSync(file, Buffer.from(MODULE))
  const draw = (mode: 'on' | 'off', secret: string) =>
    makeNode('stdio', ['bin/app.wasm'], [file], { sandbox: { mode } }).run(['a', 'b'], { secret })
  const [one, other] = [await draw('off', secretOf(1)), await draw('off', secretOf(2))]
  expect(new Set([...one, ...other]).size).toBe(4)
  expect(await draw(await findBestSandbox(), secretOf(1))).toEqual(one)
})
