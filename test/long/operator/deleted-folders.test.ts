// A folder of a node is deleted. The operator does what `status` advises, and the node works again.
import { cpSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'

const top = await makeTempDir()
const project = join(top, 'project')
await callCli(['init', project])
const cluster = await Cluster.start({ nodes: 1, observers: 1, contract: project, config: { upnp: 'off' } })
const [node, observer] = [cluster.node(0), cluster.node(1)]

const send = ({ userUrl } = node) =>
  fetch(`${userUrl.replace('ws', 'http')}/v1/request`, { method: 'POST', body: 'add 1\n' })
const remove = ({ dir }: NodeProcess, folder: string) => rmSync(join(dir, folder), { recursive: true })
let count = 0

async function expectWorking(): Promise<void> {
  expect(await (await send()).json()).toBe(++count)
  expect(await callCli(['health', node.dir, '--ready'])).toMatchObject({ code: 0 })
  const { conditions = [] } = (await node.status()) ?? {}
  expect(conditions.filter(({ code }) => /lost|missing/.test(code))).toEqual([])
}

async function awaitRemedy(wanted: string): Promise<string | undefined> {
  const { conditions } = await node.waitFor(
    wanted,
    (status) => !!status.conditions?.some(({ code }) => code === wanted)
  )
  return conditions?.find(({ code }) => code === wanted)?.remedy
}

async function restart(): Promise<void> {
  await Promise.all([node.stop(), observer.stop()])
  await cluster.startAll()
}

const scripted = (await Cluster.start({ nodes: 1, contract: 'echo.sh', config: { upnp: 'off' } })).node(0)

it('status names a deleted bin/ that held the executable itself', { timeout: 240_000 }, async () => {
  remove(scripted, 'bin')
  await send(scripted)
  const { conditions } = await scripted.waitFor('a failure', ({ lastExecution }) => lastExecution?.status === 'failed')
  expect(conditions?.[0]?.remedy).toMatch(/^copy bin\/ back/)
  await scripted.stop()
})

describe('the advice heals a node without', { timeout: 240_000 }, () => {
  it('hist/peers', async () => {
    await expectWorking()
    remove(node, 'hist/peers')
    expect(await awaitRemedy('file-lost')).toMatch(/^restart the node/)
    await restart()
    await expectWorking()
  })

  it('hist/ledgers, if no other node has them', async () => {
    await observer.stop()
    await node.stop()
    renameSync(join(node.dir, 'hist/ledgers'), join(top, 'ledgers'))
    const [status, doctor] = [await callCli(['status', node.dir]), await callCli(['doctor', node.dir])]
    for (const said of [status.stderr, doctor.stdout]) {
      expect(said).toMatch(/keep state\/.*put hist\/ledgers back/)
      expect(said).not.toContain('start it with')
    }
    renameSync(join(top, 'ledgers'), join(node.dir, 'hist/ledgers'))
    expect((await callCli(['status', node.dir])).stderr).toContain('start it with')
    await cluster.startAll()
    await expectWorking()
  })

  it('hist/ledgers, if another node is synced', async () => {
    await observer.stop()
    remove(observer, 'hist/ledgers')
    expect((await callCli(['status', observer.dir])).stderr).toContain('has the ledgers, start this one')
    // Scripts start a node once `doctor` passes.
    expect(await callCli(['doctor', observer.dir])).toMatchObject({ code: 0 })
    const { seq } = await node.waitFor('synced', ({ sync }) => sync === 'synced')
    await observer.start()
    await observer.waitFor('the ledgers', (status) => status.sync === 'synced' && status.seq >= seq)
  })

  it('hist/ledgers, if the other node waits for this one', async () => {
    const { seq } = await node.waitFor('synced', ({ sync }) => sync === 'synced')
    await observer.waitFor('the ledgers', (status) => status.seq >= seq)
    await node.stop()
    remove(node, 'hist/ledgers')
    await observer.waitFor('the halt', ({ sync }) => sync !== 'synced')
    expect((await callCli(['status', node.dir])).stderr).toContain('runs and has the ledgers, start this one')
    await node.start()
    // Only the operator knows that no other node has later ledgers.
    await node.waitFor('the next advice', (status) => status.seq >= seq && /forget-votes/.test(JSON.stringify(status)))
    await node.stop()
    expect(await callCli(['forget-votes', node.dir])).toMatchObject({ code: 0 })
    await node.start()
    await node.waitFor('new ledgers', (status) => status.sync === 'synced' && status.seq > seq)
    await expectWorking()
  })

  it.each(['gone', 'empty'])('the original bin/, which is %s', async (kind) => {
    remove(node, 'bin')
    // A start makes the folder again.
    if (kind === 'empty') await restart()
    expect((await send()).ok).toBe(false)
    expect(await awaitRemedy('interpreter-missing')).toMatch(/^copy bin\/ back from another node.*restart/)
    expect(await callCli(['health', node.dir, '--ready'])).toMatchObject({ code: 1 })
    cpSync(join(observer.dir, 'bin'), join(node.dir, 'bin'), { recursive: true })
    await restart()
    await expectWorking()
  })

  it('a deployed bin/', async () => {
    cpSync(join(project, 'README.md'), join(project, 'bin/README.md'))
    expect(await callCli(['deploy', node.dir, project, '--wait', '120'])).toMatchObject({ code: 0 })
    remove(node, 'bin')
    expect((await send()).ok).toBe(false)
    expect(await awaitRemedy('interpreter-missing')).toMatch(/^restart the node/)
    await restart()
    await expectWorking()
  })
})
