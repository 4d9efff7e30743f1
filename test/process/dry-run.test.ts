import { execSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callCli, callJson } from '../helpers/call-cli.ts'
import { Cluster } from '../helpers/cluster.ts'
import { skipFor } from '../helpers/needs.ts'
import { findSandboxLack } from '../helpers/sandbox-lack.ts'
import { writeTree } from '../helpers/trees.ts'

const sandboxLack = await findSandboxLack()
const cluster = await Cluster.start({ contract: 'echo.sh', nodes: 2 })
const { dir } = cluster.node(0)
const mark = join(cluster.dir, 'mark')
const built = join(cluster.dir, 'built')
const project = await writeTree(join(cluster.dir, 'project'), {
  'contract.json': JSON.stringify({ binary: '/bin/sh', binargs: ['bin/run'] }),
  'bin/run': `touch '${mark}' 2>/dev/null\nexit 0\n`,
  'bin/contract.json': JSON.stringify({ binary: '/bin/true', build: ['touch', built] }),
  'bin/added': '\0\x1b[2Jhidden\n'
})
const { hash } = await callJson<{ hash: string }>(['deploy', dir, project, '--dry-run', '--no-try'])
// One approval of two publishes the program, and does not put it in force.
await callCli(['deploy', cluster.node(1).dir, project])

/** The command reads hp.cfg itself, so the node need not restart. */
function dryRun(keys: object, ...words: string[]) {
  const path = join(dir, 'cfg/hp.cfg')
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), sandboxnetwork: 'none', ...keys }))
  return callCli(['deploy', dir, ...words, '--dry-run'])
}

describe("a dry run of another party's program", { timeout: 120_000 }, () => {
  it('runs it in a sandbox only if that has no network', skipFor(sandboxLack), async () => {
    expect(await dryRun({ sandbox: 'on' }, hash)).toMatchObject({ code: 0 })
    const refused = await dryRun({ sandbox: 'on', sandboxnetwork: 'host' }, hash)
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/machine's network.*--unconfined/) })
  })

  it('runs it without a sandbox only if the operator asks for that', async () => {
    expect(await dryRun({ sandbox: 'off' }, hash)).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('+touch'),
      stderr: expect.stringMatching(/not tried.*without a sandbox.*--unconfined/)
    })
    expect(await dryRun({ sandbox: 'off' }, 'original')).toMatchObject({ code: 0 })
    expect(await callCli(['deploy', dir, hash, '--unconfined'])).toMatchObject({ code: 2 })
    expect(existsSync(mark)).toBe(false)
    const tried = await dryRun({ sandbox: 'off' }, hash, '--unconfined')
    expect(tried).toMatchObject({ code: 0, stderr: expect.stringContaining('ran without a sandbox') })
    expect(existsSync(mark)).toBe(true)
  })

  it('approves nothing if `--dry-run` is forgotten', async () => {
    expect(await callCli(['deploy', dir, hash, '--no-try'])).toMatchObject({ code: 2 })
    expect((await callCli(['deploy', dir, '--list'])).stdout).not.toMatch(
      new RegExp(`from ledger.*${hash.slice(0, 8)}`)
    )
  })

  it("never builds or runs the fetched files as the operator's own", async () => {
    await dryRun({}, hash, '--no-try')
    const fetched = join(dir, 'hist/programs', hash, 'bin')
    const link = join(cluster.dir, 'link')
    symlinkSync(fetched, link)
    const installed = await writeTree(join(dir, 'bin/inner'), {
      'contract.json': readFileSync(join(fetched, 'contract.json'), 'utf8')
    })
    const refusal = { code: 1, stderr: expect.stringContaining("another party's code") }
    for (const path of [fetched, link, join(fetched, 'run'), installed])
      expect(await dryRun({}, path, '--no-try'), path).toMatchObject(refusal)
    rmSync(installed, { recursive: true })
    expect(await callCli(['check', fetched])).toMatchObject({ stderr: refusal.stderr })
    expect(existsSync(built)).toBe(false)
  })

  it('names a command that shows the rest, as harmless text', async () => {
    const { stdout } = await dryRun({}, hash, '--no-try')
    const command = /To compare everything: (.*)/.exec(stdout)?.[1] as string
    expect(execSync(command, { encoding: 'utf8' })).toContain('+^@^[[2Jhidden')
  })
})
