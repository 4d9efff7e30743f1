/** One `replay` audits a period from the files of an operator, who is not trusted. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { ReplayReport } from '../../src/cli/debug/replay/replay.ts'
import { adminRequest } from '../../src/operator/admin-api/index.ts'
import type { AuditPeriod } from '../../src/operator/audit-files.ts'
import { ArchiveReader, VERSIONS, writeArchive } from '../../src/operator/backup/archive.ts'
import { BACKUP_FRAMES } from '../../src/operator/backup/entries.ts'
import { exportFrameBytes } from '../../src/operator/backup/unpack.ts'
import { listCheckpoints } from '../../src/storage/state/index.ts'
import { callCli, callJson } from '../helpers/call-cli.ts'
import { runCli } from '../helpers/cli.ts'
import { Cluster, makeTempDir } from '../helpers/cluster.ts'
import { skipFor } from '../helpers/needs.ts'
import { succeed } from '../helpers/project-network.ts'
import { findSandboxLack } from '../helpers/sandbox-lack.ts'
import { writeTree } from '../helpers/trees.ts'

const base = await makeTempDir()
const at = (name: string): string => join(base, name)
const [MARK, SECRET] = [at('mark'), 'PASSWORD=of-the-operator']

/** Adds a multiple of each input to a sum, and tries to leave the sandbox. */
const adder = (factor: number): string => `touch '${MARK}' 2>/dev/null
read word <&5 || exit 0
read sum < state/sum; sum=$((sum + ${factor} * word))
echo $sum > state/sum; echo $sum >&6
`

const makeProject = (factor: number): string =>
  writeTree(at(`times-${factor}`), {
    'contract.json': JSON.stringify({ binary: '/bin/sh', binargs: ['bin/deep/run'] }),
    'bin/deep/run': adder(factor),
    'state/sum': '1000\n'
  })

// The operator's own hp.cfg has no sandbox, and the backup holds it.
const cluster = await Cluster.create({ nodes: 1, contract: makeProject(1), config: { sandbox: 'off' } })
const { dir } = cluster.node(0)
writeTree(dir, { 'bin/.env': SECRET, 'state/sum': '1000\n' })
await cluster.startAll()
const user = await cluster.connect(0)

async function add(word: number, expected: string): Promise<number> {
  expect(await user.ask(`${word}\n`)).toBe(`${expected}\n`)
  await cluster.waitUntilSettled()
  const ledgers = await adminRequest(dir, '/v1/ledgers?count=20')
  return Math.max(...ledgers.filter(({ inputs }) => inputs > 0).map(({ seq }) => seq))
}

const firstAdded = await add(1, '1001')
const { seq: backedUp } = await callJson<{ seq: number }>(['backup', dir, at('start.hpb'), '--no-keys'])
await add(2, '1003')
await succeed('deploy', dir, makeProject(10), '--wait')
await add(3, '1033')
await succeed('deploy', dir, makeProject(100), '--wait')
await succeed('config', 'set', dir, 'exectimeout', '20000', '--wait')
const lastHonest = await add(4, '1433')
// For one request, the validator runs something else than the approved program.
writeFileSync(join(dir, 'bin/deep/run'), adder(100).replace('echo $sum >&6', 'echo 7 >&6'))
const altered = await add(5, '7')
writeFileSync(join(dir, 'bin/deep/run'), adder(100))
await add(6, '2533')
await succeed('ledger', 'export', dir, at('all.hpl'))
const { fullNetworkId: id } = await adminRequest(dir, '/v1/id')
await cluster.stopAll()
await succeed('ledger', 'export', dir, at('honest.hpl'), '--to', `${lastHonest}`)
const period = await succeed(
  'ledger',
  'export',
  dir,
  at('period.hpl'),
  '--from',
  `${backedUp}`,
  '--to',
  `${lastHonest}`
)
await succeed('ledger', 'export', dir, at('late.hpl'), '--from', `${altered}`)
rmSync(MARK)

const audit = (files: string[], ...words: string[]) => callCli(['replay', ...files.map(at), '--network', id, ...words])

async function report(files: string[], ...words: string[]): Promise<ReplayReport & AuditPeriod> {
  const { stdout, stderr } = await audit(files, '--json', ...words)
  return JSON.parse(stdout || expect.fail(stderr))
}

const refusal = (words: RegExp) => ({ code: 1, stdout: '', stderr: expect.stringMatching(words) })

/** Writes honest.hpl again with a valid digest, and with other text in the files that it holds. */
async function forge(name: string, from: string | RegExp, to: string): Promise<string[]> {
  await using source = await ArchiveReader.open(at('honest.hpl'), 'ledgers')
  await writeArchive(
    at(name),
    'ledgers',
    async (archive) => {
      const frames = await Array.fromAsync(source.frames(exportFrameBytes), ({ type, payload }) => {
        const forged = Buffer.from(payload.toString('latin1').replace(from, to), 'latin1')
        return { type, payload: type === BACKUP_FRAMES.piece ? forged : Buffer.from(payload) }
      })
      for (const [index, { type, payload }] of frames.entries()) {
        // Each file here has a single piece, whose length its entry must name.
        const next = frames[index + 1]
        const entry = next?.type === BACKUP_FRAMES.piece && { ...JSON.parse(`${payload}`), bytes: next.payload.length }
        await archive.write(type, entry ? Buffer.from(JSON.stringify(entry)) : payload)
      }
    },
    { version: VERSIONS.programs }
  )
  return [name]
}

describe('an audit', { timeout: 120_000, ...skipFor(await findSandboxLack()) }, () => {
  it('finds the one altered ledger behind two deploys and a new setting, from an export alone', async () => {
    const { ok, from, counts, findings, programs } = await report(['all.hpl'])
    expect({ ok, from, findings }).toMatchObject({
      ok: false,
      from: 1,
      findings: [{ seq: altered, verdict: 'differs' }]
    })
    expect(counts.differs).toBe(1)
    expect(programs.map(({ isOriginal }) => isOriginal)).toEqual([true, false, false])
    expect(await audit(['all.hpl'])).toMatchObject({ code: 1, stderr: expect.stringContaining('the audit has failed') })
  })

  it('confirms the last ledger that an export names, and ends with the verdict', async () => {
    const { code, stdout } = await audit(['honest.hpl'])
    const verdict = stdout.trimEnd().split('\n').at(-1)
    expect(verdict).toMatch(`The audit has passed for ledgers 1 to ${lastHonest}, from 20`)
    expect(verdict).toMatch(/provided that the original program is [0-9a-f]{64}/)
    expect(code).toBe(0)
  })

  it("takes a period's state from a backup, in any order of the files", async () => {
    expect(period.stderr).toContain(`also needs a backup from ledger ${backedUp}`)
    expect(await audit(['period.hpl'])).toMatchObject(refusal(/no file has the state of ledger \d+: ask for a backup/))
    expect(await report(['period.hpl', 'start.hpb'])).toMatchObject({ ok: true, from: backedUp, to: lastHonest })
  })

  it('runs the programs in the sandbox, whatever the backup or the variables say', async () => {
    vi.stubEnv('HP_P2P_CFG_SANDBOX', 'off')
    onTestFinished(() => void vi.unstubAllEnvs())
    const words = ['replay', at('start.hpb'), at('period.hpl'), '--network', id]
    expect((await runCli(words)).code).toBe(0)
    expect((await runCli([...words, '--exec', 'true'])).code).toBe(2)
    writeTree(base, { 'path/bwrap': '#!/bin/sh\n[ "$1" = --version ] && echo bubblewrap 0.9.0' })
    vi.stubEnv('PATH', `${at('path')}:${process.env.PATH}`)
    expect(await runCli(words)).toMatchObject(refusal(/only in a sandbox/))
    expect(existsSync(MARK)).toBe(false)
  })

  it('refuses a forged program or state, and does not confirm another original program', async () => {
    expect(await audit(await forge('program.hpl', '10 * word', '11 * word'))).toMatchObject(
      refusal(/no file has program [0-9a-f]{64} intact/)
    )
    expect(await audit(await forge('state.hpl', '1000\n', '9000\n'))).toMatchObject(refusal(/the state in .* is not/))
    expect(await report(await forge('original.hpl', '+ 1 * word', '+ 2 * word'))).toMatchObject({ ok: false })
  })

  it("shows the operator's program none of the auditor's own scripts", async () => {
    // bash expands BASH_ENV, and so prints the script that it is about to run.
    const binargs = [`BASH_ENV=$(cat ${at('private.sh')} >&2)`, at('private.sh')]
    writeFileSync(at('private.sh'), '#!/bin/bash\n# TOKEN=of-the-auditor\n', { mode: 0o700 })
    const files = await forge('nosy.hpl', /^\{"binary".*/, JSON.stringify({ binary: '/usr/bin/env', binargs }))
    const result = await audit(files, '--seq', `${firstAdded}`)
    expect(result.stdout).not.toContain('of-the-auditor')
    expect(result).toMatchObject(refusal(/private\.sh, which is not on your PATH/))
  })

  it("keeps a program's control characters from the terminal", async () => {
    const noise = "printf '\\033[2J\\302\\233' | tee /dev/fd/6 \"state/$(printf '\\302\\233')\" >&2; echo $sum >&6"
    const files = await forge('noisy.hpl', 'echo $sum >&6', noise.replaceAll('$', '$$$$'))
    for (const words of [[], ['--json']]) {
      const { code, stdout, stderr } = await audit(files, '--seq', `${firstAdded}`, ...words)
      expect([code, stdout]).toEqual([1, expect.stringContaining('[2J')])
      expect(stdout + stderr).not.toMatch(/(?!\n)\p{Cc}/u)
    }
  })

  it('refuses a file that is cut short, or whose only ledger has no result', async () => {
    const whole = readFileSync(at('honest.hpl'))
    for (const lost of [1, 2000]) {
      writeFileSync(at('cut.hpl'), whole.subarray(0, -lost))
      expect(await audit(['cut.hpl'])).toMatchObject(refusal(/cut\.hpl/))
    }
    const { seq } = await callJson<{ seq: number }>(['ledger', 'show', 'latest', dir])
    await succeed('ledger', 'export', dir, at('empty.hpl'), '--from', `${seq}`)
    expect(await audit(['empty.hpl'])).toMatchObject(refusal(/no file has the result/))
  })

  it('refuses a gap, a period beyond the files, and ledgers that the id does not prove', async () => {
    expect(await audit(['start.hpb', 'late.hpl'])).toMatchObject(refusal(/no file has the ledgers \d+ to \d+/))
    expect(await audit(['honest.hpl'], '--to', `${altered}`)).toMatchObject(refusal(/no file has the result/))
    const withId = (other: string) => callCli(['replay', at('honest.hpl'), '--network', other])
    expect(await withId(id.replace(/^.{64}/, 'a'.repeat(64)))).toMatchObject(refusal(/another network/))
    // This is how a chain looks that a removed founder has signed.
    expect(await withId(id.replace(/.{24}$/, 'a'.repeat(24)))).toMatchObject(refusal(/have not signed these ledgers/))
    expect((await withId(id.slice(0, 64))).code).toBe(2)
    expect((await callCli(['replay', at('honest.hpl')])).stderr).toContain('needs --network')
  })
})

it('replays a recent ledger of a node without any checkpoint', async () => {
  for (const { path } of await listCheckpoints(dir)) rmSync(path, { recursive: true })
  expect(await callJson(['replay', dir, '--seq', `${lastHonest}`])).toMatchObject({ counts: { same: 1 } })
  rmSync(MARK)
})

describe('an export', () => {
  it('leaves out the secrets in bin/', () => {
    expect(readFileSync(at('all.hpl'), 'latin1')).not.toContain(SECRET)
  })

  it('gives a restored node the programs that were deployed after its backup', async () => {
    await succeed('restore', at('start.hpb'), at('restored'))
    await succeed('ledger', 'import', at('restored'), at('honest.hpl'))
    await succeed('replay', at('restored'), '--state', at('restored/state'), '--from', `${backedUp}`)
  })
})
