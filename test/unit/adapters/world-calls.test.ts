/** Compares the table of system calls in protocols/agreed-world.md with the filters of the built tracer and the sandbox. */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readNativeProgram } from '../../../src/base/system/native-programs.ts'
import { buildSyscallFilter } from '../../../src/contract/sandbox/seccomp.ts'
import { needs } from '../../helpers/needs.ts'
import { makeDir } from '../contract/helpers.ts'

const HEADER = ['/usr/include/x86_64-linux-gnu/asm/unistd_64.h', '/usr/include/asm/unistd_64.h'].find(existsSync)
const NEWEST_CALL = 435
const X64 = 0xc000003e
const [RETURN, LOAD, MASK] = [0x06, 0x20, 0x54]
const [ALLOW, TRACE] = [0x7fff0000, 0x7ff00000]
const JUMPS: Record<number, (loaded: number, value: number) => boolean> = {
  21: (loaded, value) => loaded === value,
  37: (loaded, value) => loaded > value,
  53: (loaded, value) => loaded >= value,
  69: (loaded, value) => (loaded & value) !== 0
}

/** Lists what a classic BPF filter can return for a call, whatever its arguments are. */
function listActions(filter: Buffer, call: number, at = 0, loaded?: number): number[] {
  const [code, value] = [filter.readUInt16LE(at), filter.readUInt32LE(at + 4)]
  if (code === RETURN) return [value]
  if (code === LOAD) return listActions(filter, call, at + 8, { 0: call, 4: X64 }[value])
  if (code === MASK) return listActions(filter, call, at + 8, loaded && loaded & value)
  const test = JUMPS[code]
  if (test === undefined) throw new Error(`the code ${code} is unknown`)
  const ways = loaded === undefined ? [true, false] : [test(loaded, value)]
  return ways.flatMap((way) => listActions(filter, call, at + 8 + 8 * filter.readUInt8(at + (way ? 2 : 3)), loaded))
}

const canCompare = process.platform === 'linux' && process.arch === 'x64' && HEADER !== undefined

it(
  'the protocol classes each system call once, as the tracer treats it',
  needs('the headers of Linux on x86-64', canCompare),
  () => {
    const program = join(makeDir(), 'tracer')
    writeFileSync(program, readNativeProgram('tracer') as Buffer, { mode: 0o755 })
    const tracer = execFileSync(program, ['filter'])
    const sandbox = Buffer.from(buildSyscallFilter() as Uint8Array)
    const classOf = (call: number): string => {
      const actions = listActions(sandbox, call).includes(ALLOW) ? listActions(tracer, call) : []
      if (actions.includes(TRACE)) return 'Agreed'
      return actions.includes(ALLOW) ? 'Harmless' : 'Refused'
    }
    const actual = [...readFileSync(HEADER as string, 'latin1').matchAll(/^#define __NR_(\w+) (\d+)/gm)]
      .filter(([, , call]) => Number(call) <= NEWEST_CALL)
      .map(([, name, call]) => `${name} ${classOf(Number(call))}`)
    const rows = readFileSync('protocols/agreed-world.md', 'utf8').matchAll(
      /^\| (Agreed|Harmless|Refused) \|.*\| `(.*)` \|$/gm
    )
    const listed = [...rows].flatMap(([, kind, names = '']) => names.split(' ').map((name) => `${name} ${kind}`))
    // Later kernels have put two calls of their own into a gap of the numbers. They fail unless the kernel itself makes them.
    expect(listed.toSorted()).toEqual(actual.filter((entry) => !/^u(ret)?probe /.test(entry)).toSorted())
    for (let call = NEWEST_CALL + 1; call < 1024; call++) expect(classOf(call)).toBe('Refused')
  }
)
