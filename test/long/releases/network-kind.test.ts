import { execFile } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { askForInvitation } from '../../../src/network/protocols/invitation.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { readEventStream } from '../../helpers/event-stream.ts'
import { onFreePorts } from '../../helpers/node-dir.ts'
import { MAIN, type NodeProcess } from '../../helpers/node-process.ts'
import { buildRelease, hasCommit, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { HOST } from '../../helpers/ports.ts'
import { succeed } from '../../helpers/project-network.ts'
import { lacking } from '../../helpers/rolling-update.ts'

const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ text }, ledger) => {
  ledger.emit('invoices', text)
  ledger.emit('news', text)
  return text
})`
const PATIENCE_MS = 180_000
const { commit } = PREVIOUS_RELEASE

async function restart(node: NodeProcess, main: string): Promise<void> {
  if (node.isRunning) await node.stop()
  node.main = main
  await node.start()
  await node.waitFor('its ledgers', ({ sync, seq }) => sync === 'synced' && seq > 0, PATIENCE_MS)
}

const mayJoin = ({ ports }: NodeProcess) =>
  askForInvitation(`/ip4/${HOST}/tcp/${ports.peerport}/ws`, { keyPair: createKeyPair(), timeoutMs: 60_000 }).then(
    () => true,
    (error: { code: string }) => (error.code === 'refused' ? false : Promise.reject(error))
  )

it.for(['open', 'closed'])(
  'a network of the previous release that is %s stays so, while a node upgrades and rolls back, and all upgrade',
  { timeout: 900_000 },
  async (kind, { skip }) => {
    skip(!hasCommit(commit), lacking(commit))
    const [base, isOpen] = [await makeTempDir(), kind === 'open']
    const old = buildRelease(commit, join(base, 'release'))
    const runOld = async (...words: string[]) => (await promisify(execFile)(process.execPath, [old, ...words])).stdout
    const startOld = async (name: string) => {
      const node = await onFreePorts(join(base, name), { upnp: 'off' })
      onCleanup(() => node.kill())
      await restart(node, old)
      return node
    }
    const project = join(base, 'project')
    await succeed('init', project, '--template', 'node')
    await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
    // The old command does not know this key.
    const json = join(project, 'contract.json')
    await writeFile(json, JSON.stringify({ ...JSON.parse(await readFile(json, 'utf8')), privateevents: undefined }))
    await runOld('new', join(base, 'a'), '--binary', project, ...(isOpen ? ['--open'] : []))
    const a = await startOld('a')
    await runOld('join', join(base, 'b'), (await runOld('invite', a.dir)).trim(), '--no-start')
    const b = await startOld('b')
    await b.waitFor('its admission', ({ role }) => role === 'validator', PATIENCE_MS)

    // The new command deploys the list to nodes that have not been restarted yet.
    await writeFile(json, JSON.stringify({ ...JSON.parse(await readFile(json, 'utf8')), publicevents: ['news'] }))
    await succeed('deploy', a.dir, b.dir, project, '--wait', '180')

    const sent: string[] = []
    for (const [node, main] of [
      [a, MAIN],
      [a, old],
      [b, MAIN],
      [a, MAIN]
    ] as const) {
      await restart(node, main)
      const body = `step ${sent.length}`
      const response = await fetch(`${node.userUrl.replace('ws', 'http')}/v1/request`, { method: 'POST', body })
      expect(await response.text()).toBe(body)
      sent.push(body)
      expect([await mayJoin(a), await mayJoin(b)]).toEqual([isOpen, isOpen])
      expect((await succeed('status', node.dir)).stdout).toMatch(RegExp(`^network +${kind}: `, 'm'))
      const topics = isOpen ? ['invoices', 'news'] : ['news']
      await expect
        .poll(async () => (await readEventStream(node.userUrl, 'cursor=0')).map(({ topic, value }) => [topic, value]), {
          timeout: PATIENCE_MS
        })
        .toEqual(sent.flatMap((value) => topics.map((topic) => [topic, value])))
    }
    await Promise.all([a.stop(), b.stop()])
    await checkOneChain([a, b], { isStateSettled: false })
  }
)
