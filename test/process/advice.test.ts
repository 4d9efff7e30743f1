// An operator does what the commands advise, also twice, and gets what they have predicted. The tests share one node.
import { lstatSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { adminRequest, type DoctorReport } from '../../src/operator/admin-api/index.ts'
import { callCli } from '../helpers/call-cli.ts'
import { Cluster } from '../helpers/cluster.ts'
import { skipFor } from '../helpers/needs.ts'
import { findSandboxLack } from '../helpers/sandbox-lack.ts'
import { writeTree } from '../helpers/trees.ts'

const sandboxLack = await findSandboxLack()
const cluster = await Cluster.start({ contract: 'echo.sh', nodes: 1, config: { minroundtime: 100, roundtime: 500 } })
const node = cluster.node(0)
const { dir } = node
const configFile = join(dir, 'cfg/hp.cfg')

const projectOf = (name: string, script: string, json: object = {}) =>
  writeTree(join(cluster.dir, name), {
    'contract.json': JSON.stringify({ binary: 'bin/run', ...json }),
    'bin/run': `#!/bin/sh\n${script}\n`
  })
const deploy = (...words: string[]) => callCli(['deploy', dir, ...words, '--wait', '120'])
const listDeployed = async () => (await adminRequest(dir, '/v1/programs')).deployments.map(({ hash }) => hash)
async function examine(name: string) {
  const { checks }: DoctorReport = JSON.parse((await callCli(['doctor', dir, '--json'])).stdout)
  return checks.find((check) => check.name === name)
}

const good = projectOf('good', 'mkdir -p own && { [ -e own/key ] || echo $$ > own/key; } && echo good > state/good')

describe('an operator', { timeout: 240_000 }, () => {
  it('who follows the advice twice does not bring back the failing program, and is warned of `previous`', async () => {
    expect(await deploy(good)).toMatchObject({ code: 0 })
    expect(await deploy(projectOf('bad', '[ ! -e state/ran ] && touch state/ran'))).toMatchObject({ code: 0 })
    const [, goodHash, badHash] = await listDeployed()
    // The first failure is only a warning, which advises a replay.
    const findAdvice = () =>
      examine('contract').then((check) => (check?.state === 'problem' ? check.advice : undefined))
    const advice = await cluster.waitUntil('the advice', findAdvice, 120_000)
    const [, ...words] = /roll back with `(.*?)`/.exec(advice)?.[1]?.split(' ') ?? []
    expect(words).toEqual(['deploy', dir, goodHash])
    expect(await callCli([...words, '--wait', '120'])).toMatchObject({ code: 0 })
    const after = await listDeployed()
    expect(after.at(-1)).toBe(goodHash)
    expect(await callCli(words)).toMatchObject({ code: 0, stdout: expect.stringContaining('in force already') })
    expect(await listDeployed()).toEqual(after)
    // A script may switch between two programs on purpose.
    const warning = expect.stringMatching(`undoes that rollback.*withdraw.*deploy ${goodHash}`)
    const switched = await callCli(['deploy', dir, 'previous', '--dry-run', '--no-try'])
    expect(switched).toMatchObject({ code: 0, stdout: expect.stringContaining(badHash as string), stderr: warning })
  })

  it("is told which files of a project's state/ a deploy leaves out", async () => {
    const project = writeTree(projectOf('seeded', ''), { 'state/good': '' })
    const dryRun = () => callCli(['deploy', dir, project, '--dry-run', '--no-try'])
    expect(await dryRun()).toMatchObject({ code: 0, stderr: expect.not.stringContaining('does not copy') })
    writeTree(project, { 'state/prices': '' })
    expect(await dryRun()).toMatchObject({ code: 0, stderr: expect.stringContaining('does not copy state/prices,') })
    writeTree(project, { 'state/maps/north': '', 'state/maps/south': '' })
    expect((await dryRun()).stderr).toContain('does not copy state/maps, state/prices, because')
    // A new network would refuse this link.
    symlinkSync('/etc', join(project, 'state/link'))
    expect(await dryRun()).toMatchObject({ code: 0 })
  })

  it('cannot deploy a backup, or the key alone', async () => {
    const project = writeTree(projectOf('leaking', ''), { 'public/index.html': '' })
    const leak = join(project, 'public/notes')
    const refusal = { code: 1, stderr: expect.stringContaining("public/notes holds a node's secret key") }
    expect(await callCli(['backup', dir, leak])).toMatchObject({ code: 0 })
    expect(await deploy(project)).toMatchObject(refusal)
    writeFileSync(leak, JSON.parse(readFileSync(configFile, 'utf8')).seckey)
    expect(await deploy(project)).toMatchObject(refusal)
  })

  it('is told that the advised grant ends reads, and how they go on', skipFor(sandboxLack), async () => {
    const read = async () => await (await fetch(`${node.userUrl.replace('ws', 'http')}/v1/read?message=x`)).text()
    const follow = async (setting: string | undefined) => {
      await node.stop()
      writeFileSync(
        configFile,
        JSON.stringify({ ...JSON.parse(readFileSync(configFile, 'utf8')), ...JSON.parse(`{${setting}}`) })
      )
      await cluster.startAll()
    }
    expect(await read()).not.toContain('serves no reads')
    const { stderr } = await deploy(projectOf('online', '', { sandboxnetwork: 'host' }))
    const [, grant, remedy] = /set (".*?) in its.*serves no reads until hp.cfg has (".*?");/.exec(stderr) ?? []
    await follow(grant)
    expect(await read()).toContain('serves no reads')
    expect((await examine('reads'))?.advice).toContain(remedy)
    await follow(remedy)
    expect(await read()).not.toContain('serves no reads')
    // This program writes in every run, so the read may rightly be reported as failed.
    const left = await examine('reads')
    expect(left && `${left.state} ${left.code}`).toBeOneOf([undefined, 'note reads-fail'])
    expect(left?.advice ?? '').not.toContain(remedy)
  })

  // A file that a later release adds to a node's directory fails this test, until a backup holds it or it is listed here.
  it('gets every file of the node directory back from a backup, unless there is a reason against it', async () => {
    const notCompared = [
      // A restore writes these anew, and verifies them against the ledgers.
      /^hist\/(ledgers|state)\//,
      // The backup has the original program as bin/, and the first start installs the program in force.
      /^(bin\/|hist\/programs\/(original\/|deployed$))/,
      // These would be wrong after a restore, because they describe later votes, answers and backups.
      /^hist\/(journal[^/]*|delivered|last-backup)$/,
      // Only a restore makes this.
      /^hist\/restored-open$/,
      // The node can do without these, or makes them again.
      /^(log\/|hist\/(peers\/|checkpoints\/|node\.pid$|format$|environment$))/
    ]
    const filesOf = (root: string) =>
      readdirSync(root, { recursive: true, encoding: 'utf8' })
        .filter((path) => lstatSync(join(root, path)).isFile() && !notCompared.some((form) => form.test(path)))
        .sort()
        .map((path) => [path, readFileSync(join(root, path), 'latin1')])
    const [backup, restored] = [join(cluster.dir, 'backup'), join(cluster.dir, 'restored')]
    writeTree(dir, { 'cfg/tlskey.pem': 'the key of a certificate' })
    expect(await callCli(['backup', dir, backup])).toMatchObject({ code: 0 })
    await node.stop()
    expect(await callCli(['restore', backup, restored])).toMatchObject({ code: 0 })
    expect(filesOf(restored)).toEqual(filesOf(dir))
    expect(filesOf(restored).map(([path]) => path)).toContain('own/key')
  })
})
