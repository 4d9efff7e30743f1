/**
 * Runs a probe in each runtime on two hosts that differ on purpose: in the file system, the number of processors, the speed,
 * and the way in which the state has got there. Each probe works, beside a fast timer in the background, for as long as
 * bin/work says. Then it sleeps for 30 ms, and prints what it sees.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, linkSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { needs } from '../../helpers/needs.ts'
import { needsLanguage } from '../../helpers/projects.ts'
import { NEEDS_TRACER, useAdapter } from '../../unit/adapters/world-helpers.ts'
import { build, makeDir } from '../../unit/contract/helpers.ts'

const adapt = useAdapter()
const source = (name: string) => resolve('test/fixtures/world/probes', name)
/** The sandbox shows only the system's programs. */
const needsInstalled = (name: string, ...args: string[]) =>
  needs(`/usr/bin/${name}`, spawnSync(`/usr/bin/${name}`, args).status === 0)

function makeDirInMemory(): string {
  const dir = mkdtempSync('/dev/shm/hp-contract-')
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  return dir
}

function makeHost(isOdd: boolean, words: string[], file: string) {
  const allowed = /^Cpus_allowed_list:\t(.*)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] as string
  const processors = isOdd ? String(Number.parseInt(allowed, 10)) : allowed
  const dir = isOdd ? makeDirInMemory() : makeDir()
  const host = adapt('stdio', ['taskset', '-c', processors, ...words], [file], { dir })
  writeFileSync(join(dir, 'bin/work'), isOdd ? '60' : '01')
  const state = (name: string) => join(dir, 'state', name)
  for (const name of isOdd ? ['z', 'old', 'a'] : ['a', 'old', 'z']) writeFileSync(state(name), name)
  mkdirSync(state('folder'))
  if (isOdd) {
    // The program has made these files here. The other host has got them from its peers.
    chmodSync(state('old'), 0o600)
    chmodSync(state('folder'), 0o700)
    linkSync(state('a'), join(dir, 'hist/a'))
    utimesSync(state('old'), 5, 2 ** 31 - 1)
  }
  return host
}

async function expectAgreement(words: string[], file: string): Promise<void> {
  const runs = [false, true].map((isOdd) => makeHost(isOdd, words, file).run(['', '']))
  const [plain = [], odd] = await Promise.all(runs)
  expect(odd).toEqual(plain)
  expect(plain).toMatchObject([0, 1].map(() => ({ waited: 30, processors: 1 })))
}

describe('a probe sees the same on hosts that differ', NEEDS_TRACER, () => {
  it('in the shell', () => expectAgreement(['sh', 'bin/probe.sh'], source('probe.sh')))

  it('in Python', () => expectAgreement(['python3', '-S', 'bin/probe.py'], source('probe.py')))

  it('in Node.js', () => expectAgreement([process.execPath, 'bin/probe.cjs'], source('probe.cjs')))

  it('in Go', needsLanguage('go'), () =>
    expectAgreement(['bin/program'], build('go', ['build', '-o', '%o', source('probe.go')], { CGO_ENABLED: '0' }))
  )

  it('in PHP', needsInstalled('php', '-v'), () => expectAgreement(['php', '-n', 'bin/probe.php'], source('probe.php')))

  it('in Ruby', needsInstalled('ruby', '-v'), () =>
    expectAgreement(['ruby', '--disable-gems', 'bin/probe.rb'], source('probe.rb'))
  )

  it('in Java', needsInstalled('javac', '-version'), () => {
    const classes = makeDir()
    execFileSync('/usr/bin/javac', ['-d', classes, source('Probe.java')])
    // A JVM that exits waits for a compiler thread if one happens to be at work, which is a race between threads.
    return expectAgreement(['java', '-Xint', '-Xmx64m', '-cp', '../bin', 'Probe'], join(classes, 'Probe.class'))
  })
})
