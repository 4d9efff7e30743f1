/** What `hp-p2p check` finds out about a command under the stdio adapter. */
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { prepareAdapted } from '../../helpers/adapted.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { check } from '../../helpers/checked-server.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

async function projectOf(script: string, sample: string[], adapteroptions: object = { input: 'arguments' }) {
  const json = { adapter: 'stdio', binary: 'sh', binargs: ['bin/tool.sh'], sample, adapteroptions }
  return (await prepareAdapted(json, { 'bin/tool.sh': script })).project
}

const RDRAND = `#include <stdio.h>
#include <immintrin.h>
int main(void) { unsigned long long n; while (!_rdrand64_step(&n)); printf("%llu", n); }`

describe('a check of a command', skipFor(findTracingLack()), () => {
  it("fails with the program's error if most inputs fail", async () => {
    const script = '[ $1 = version ] && echo 1.0 && exit; echo "no repository: run init first"; exit 1'
    const project = await projectOf(script, ['version', 'add a', 'list'])
    const { code, stdout } = await callCli(['check', project, '--rounds', '1'])
    expect([code, stdout]).toEqual([1, expect.stringMatching(/most inputs\n.*input 2 failed.*\n.*run init first/)])
    expect((await check(project)).ok).toBe(false)
    expect((await check(await projectOf(script, ['version', 'list']))).ok).toBe(true)
  })

  it.each([false, true])('points to the option "stderr" unless it is set: %s', async (stderr) => {
    const script = '[ $1 = version ] && echo 1.0 && exit; echo "no such command" >&2; exit 1'
    const { notes } = await check(await projectOf(script, ['version', 'list'], { input: 'arguments', stderr }))
    expect(notes).toEqual(stderr ? [] : [expect.stringContaining('"stderr": true')])
  })

  it('names "disposable" for the cache of a query, and leaves that choice to the author', async () => {
    const script =
      'set -e; case $1 in add) echo $2 >> items;; list) mkdir -p cache; sort -u items | tee cache/sorted;; esac'
    const { settings, ok, notes } = await check(await projectOf(script, ['add a', 'list']))
    expect([settings, ok, notes]).toEqual([{}, true, [expect.stringContaining('"disposable": ["state/cache/"]')]])
  })

  it.each([
    ['an input names', 'mkdir -p cache; echo $3 > cache/$2.txt; echo saved', ['add redis one']],
    ['another input shows', 'case $1 in add) echo $2 >> hours.log;; *) cat hours.log;; esac', ['add 8', 'show']]
  ])('does not propose it for a file that %s', async (_, script, sample) => {
    const { ok, notes } = await check(await projectOf(script, sample))
    expect([ok, notes]).toEqual([true, [expect.stringContaining('only a request, and no read, can run input 1')]])
    expect(notes.join()).not.toContain('disposable')
  })

  it('says which reads are refused, although the command ignores that it cannot save', async () => {
    const { ok, notes } = await check(await projectOf('cat >> items; echo saved', ['a'], {}))
    expect([ok, notes]).toEqual([true, [expect.stringMatching(/only a request.*input 1.*state\/items/)]])
  })

  it('names RDRAND in a stripped program that a script starts', async ({ skip }) => {
    skip(!/\brdrand\b/.test(readFileSync('/proc/cpuinfo', 'utf8')), 'needs a processor with RDRAND')
    const build = ['cc', '-O2', '-s', '-mrdrnd', '-o', 'bin/draw', 'draw.c']
    const json = { adapter: 'stdio', binary: 'sh', binargs: ['-c', '../bin/draw'], build }
    const { project } = await prepareAdapted(json, { 'draw.c': RDRAND, 'bin/readme.txt': '' })
    const { leaks, notes } = await check(project)
    expect(leaks.map(({ cause }) => cause)).toEqual(['processor-entropy'])
    expect(notes.join()).toMatch(/bin\/draw can take entropy from the processor by RDRAND/)
  })
})
