// A new project's node, whose data grows until it meets the limits of hp.cfg and of its disks.
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { needs, skipFor } from '../../helpers/needs.ts'
import { ProjectNetwork, succeed } from '../../helpers/project-network.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { canMountDisks, mountSmallDisk, releaseDisk } from '../../helpers/small-disk.ts'
import { waitUntil } from '../../helpers/wait.ts'

const NEEDS_MOUNTS = needs('root, to mount a file system', canMountDisks())
const NEEDS_SANDBOX = skipFor(await findSandboxLack())
const CONTRACT = `import fs from 'node:fs'
import { serve } from './hp-contract.mjs'
serve(({ text, file }) => {
  if (text === 'count') return fs.statSync('state/notes').size
  fs.appendFileSync('state/notes', 'x'.repeat(Number(text) || 1))
  return file?.id ?? 'stored'
}, { mayUpload: () => true })
`

async function create(smallDiskMb?: number) {
  const network = await ProjectNetwork.create()
  fs.writeFileSync(join(network.project, 'bin/contract.mjs'), CONTRACT)
  if (smallDiskMb !== undefined) {
    mountSmallDisk(join(network.dir, 'small'), smallDiskMb)
    onCleanup(async () => releaseDisk(join(network.dir, 'small')))
  }
  return network
}

describe('a growing state', { timeout: 600_000 }, () => {
  it('is reported before it reaches its limits, and grows on once the advice is followed', async () => {
    const network = await create()
    const dir = await network.found('node')
    const node = await network.start(dir, { contractfilebytes: 4_000_000, contractstatebytes: 4_050_000 })
    const adviceOf = async (command: string) =>
      (await callCli([command, dir])).stdout.match(/"contract\w+":\s+\d+/g) ?? []
    await network.request(node, '3000000')
    expect(await adviceOf('doctor')).toEqual([])
    await network.request(node, '400000')
    await waitUntil('both warnings', async () => (await adviceOf('status')).length === 2)
    const advised = JSON.parse(`{${await adviceOf('doctor')}}`)
    await node.stop()
    expect(await network.request(await network.start(dir, advised), '2000000')).toBe('stored')
    expect(await adviceOf('doctor')).toEqual([])
  })

  it('is read on a half-empty disk', NEEDS_MOUNTS, async () => {
    const network = await create(128)
    const dir = await network.found('small/node')
    fs.writeFileSync(join(dir, 'state/large'), randomBytes(28_000_000))
    const node = await network.start(dir)
    await network.request(node, '1')
    // Unlike a read, a query is never served from the snapshot.
    await succeed('query', dir, '--keys')
    expect(await network.read(node, 'count')).toBe('1')
  })

  it('costs its readers no further copy of an upload', NEEDS_SANDBOX, async () => {
    const network = await create()
    const node = await network.start(await network.found('node'))
    const client = await HotPocketClient.connect(node.userUrl)
    onTestFinished(() => client.close())
    const id = String(await client.upload(randomBytes(300_000), ''))
    await waitUntil('the link', async () => {
      await network.request(node, '1')
      await network.read(node, 'count')
      return fs.statSync(join(node.dir, `hist/state/replicas/1/state/hp-files/${id.slice(0, 2)}/${id}.0`)).nlink > 1
    })
  })

  it('is all that a dry run copies, also beside requests', NEEDS_MOUNTS, async () => {
    const network = await create(16)
    const dir = await network.found('node')
    for (let index = 0; index < 300; index++) fs.writeFileSync(join(dir, 'state', `a${index}`), 'attachment')
    const node = await network.start(dir)
    for (let sent = 0; sent < 12; sent++) await network.request(node, randomBytes(1_400_000).toString('base64'))
    fs.appendFileSync(join(network.project, 'bin/contract.mjs'), '// changed\n')
    vi.stubEnv('TMPDIR', join(network.dir, 'small'))
    onTestFinished(() => void vi.unstubAllEnvs())
    let isTrying = true
    const tried = callCli(['deploy', dir, network.project, '--dry-run']).finally(() => (isTrying = false))
    while (isTrying) await network.request(node, '1')
    expect(await tried).toMatchObject({ code: 0, stdout: expect.stringContaining('The program ran') })
  })
})
