import { spawnSync } from 'node:child_process'
import { fstatSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { errnoName, errorCodeOf, isDiskFull, isOverQuota, messageOf } from '../../src/base/util/thrown.ts'
import { closeQuietly, TempFiles } from '../../src/contract/temp-files.ts'
import { explainNoRoom } from '../../src/storage/state/index.ts'
import { useBundledScript } from '../helpers/bundled-script.ts'
import { NEEDS_CC, NEEDS_LINUX } from '../helpers/needs.ts'

const { errno } = constants
const sourceOf = (path: string): string => new URL(`../../src/${path}`, import.meta.url).pathname

describe('the sources', () => {
  // Libraries and adapters become part of a program, and import nothing of the node.
  const files = readdirSync(sourceOf(''), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.c?ts$/.test(name) && !/^(sdk\/|adapters\/|base\/util\/thrown)/.test(name))
    .map((name) => ({ name, text: readFileSync(sourceOf(name), 'utf8') }))
  const find = (pattern: RegExp) =>
    files.flatMap(({ name, text }) => [...text.matchAll(pattern)].map(([match]) => ({ name, match })))

  // The compiler checks comparisons, but not the members of lists and tables.
  it('name only errors that errorCodeOf can return', () => {
    const known = new Set<string>([...Object.values(errno).map(errnoName), 'ENOTFOUND', 'ETIMEOUT', 'ECANCELLED'])
    const named = find(/(?<=')E[A-Z2]{2,}(?=')|(?<=^ +)E[A-Z2]{2,}(?=:)/gm)
    expect(named.length).toBeGreaterThan(50)
    expect(named.filter(({ match }) => !known.has(match))).toEqual([])
  })

  it('leave the names and numbers of errors to errorCodeOf and errnoName', () => {
    expect(find(/getSystemErrorName|\.code [!=]== 'E[A-Z]+'|code\b.*\} = \w+ as NodeJS\.ErrnoException/g)).toEqual([])
  })

  it('take from Node.js the flags whose values differ between x86-64 and ARM64', () => {
    expect(find(/\bO_(DIRECTORY|NOFOLLOW|DIRECT|LARGEFILE|TMPFILE) = \w+$/gm)).toEqual([])
  })
})

it('gives both names of an error number the spelling of Node.js', () => {
  const numbers = [errno.EOPNOTSUPP, errno.ENOTSUP, errno.EWOULDBLOCK, errno.ENOLCK, 4000]
  expect(numbers.map(errnoName)).toEqual(['ENOTSUP', 'ENOTSUP', 'EAGAIN', 'ENOLCK', 'UNKNOWN'])
  // @ts-expect-error No error has this name.
  expect(errorCodeOf(new Error()) === 'EOPNOTSUPP').toBe(false)
})

it.each(['Disk quota exceeded', 'Quota exceeded', 'Disc quota exceeded'])(
  'knows a quota by the words "%s"',
  (words) => {
    const error = new Error('the store failed', { cause: new Error(`IO error: 000003.log: ${words}`) })
    expect([isDiskFull(error), isOverQuota(error)]).toEqual([true, true])
  }
)

it('takes no file name for a full disk', () => {
  expect(() => readFileSync('/nowhere/no space left on device')).toThrow(
    expect.toSatisfy((error) => !isDiskFull(error))
  )
})

it('opens files that never had a name', NEEDS_LINUX, () => {
  const fd = new TempFiles('/dev/shm').openAppend()
  expect([readlinkSync(`/proc/self/fd/${fd}`), fstatSync(fd).nlink]).toEqual([expect.stringContaining('/#'), 0])
  closeQuietly(fd)
})

/** Runs a program under a seccomp filter, so that the kernel itself fails fchmod, flock and open with O_TMPFILE. */
const REFUSE_C = `
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
int main(int argc, char **argv) {
  struct sock_filter filter[] = {
    LOAD(nr),
    BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fchmod, 5, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_flock, 4, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_openat, 0, 2),
    LOAD(args[2]),
    BPF_JUMP(BPF_JMP | BPF_JSET, 020000000, 1, 0),
    BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
    BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO + atoi(argv[1]))
  };
  struct sock_fprog program = {sizeof filter / sizeof filter[0], filter};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) || execv(argv[2], argv + 2);
}`

describe('an error that the kernel raises', { ...NEEDS_CC, ...NEEDS_LINUX }, () => {
  const script = useBundledScript(new URL('../helpers/refused-calls.ts', import.meta.url))
  let dir = ''
  beforeAll(() => {
    dir = mkdtempSync(join(tmpdir(), 'hp-errors-'))
    writeFileSync(join(dir, 'refuse.c'), REFUSE_C)
    expect(spawnSync('cc', ['-o', 'refuse', 'refuse.c'], { cwd: dir, encoding: 'utf8' }).stderr).toBe('')
  })
  afterAll(() => rmSync(dir, { recursive: true, force: true }))

  it.each([
    ['EDQUOT', 'EDQUOT', /\(EDQUOT\)$/],
    ['ESTALE', 'ESTALE', /\(ESTALE\)$/],
    ['ENOLCK', 'ENOLCK', /a file system that has locks/],
    ['EOPNOTSUPP', 'ENOTSUP', /a file system that has locks/]
  ] as const)('%s is called %s, and does not keep a contract from getting its files', (raised, name, lock) => {
    const args = [String(errno[raised]), process.execPath, script(), dir]
    const { stdout, stderr } = spawnSync(join(dir, 'refuse'), args, { encoding: 'utf8' })
    expect(stderr).toBe('')
    const report = JSON.parse(stdout) as { errors: object[]; lock: string; tempFileLinks: number }
    expect(report).toEqual({
      errors: [expect.anything(), expect.anything()],
      lock: expect.stringMatching(lock),
      tempFileLinks: 0
    })
    for (const error of report.errors.map((members) => Object.assign(new Error(), members))) {
      expect(errorCodeOf(error)).toBe(name)
      expect(messageOf(error)).toMatch(new RegExp(`^${name}\\b.*fchmod`))
      expect(isDiskFull(error) && explainNoRoom(error, dir).includes('quota is used up')).toBe(name === 'EDQUOT')
    }
  })
})
