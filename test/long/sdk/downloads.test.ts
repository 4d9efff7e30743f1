// Downloads from a real node, by HTTP and by the client, with both libraries.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, readdirSync, writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { renderLibraries } from '../../../src/cli/project/libraries.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { needsLanguage } from '../../helpers/projects.ts'

const SLOW = { timeoutMs: 200_000 }
/** The contract's consent lasts for less than this. */
const SECOND_MS = 1000
const PROGRAMS = [
  { language: 'node', binary: 'node', binargs: ['bin/contract.mjs'], resident: true },
  { language: 'python', binary: 'python3', binargs: ['bin/contract.py'], resident: true },
  { language: 'python', binary: 'python3', binargs: ['bin/contract.py'], resident: false }
] as const

const bytesOf = async (body: Blob | Response) => Buffer.from(await body.arrayBuffer())

for (const { language, ...json } of PROGRAMS) {
  it(`downloads from ${language}, resident: ${json.resident}`, {
    ...needsLanguage(language),
    timeout: 600_000
  }, async () => {
    const project = await makeTempDir()
    cpSync(join(PACKAGE_DIR, 'test/fixtures/files'), join(project, 'bin'), { recursive: true })
    for (const [path, text] of await renderLibraries([language])) writeFileSync(join(project, path), text)
    writeFileSync(join(project, 'contract.json'), JSON.stringify(json))
    const config = { readtimeout: 60_000, binsettings: [`resident=${json.resident}`] }
    const { dir, userUrl } = (await Cluster.start({ contract: project, nodes: 1, config })).node(0)
    const client = await HotPocketClient.connect(userUrl)
    onTestFinished(() => client.close())

    // Each run of the handler computes other bytes, as it does while somebody writes.
    const reports = [await fetch(await client.link('dice 4000000')), await client.download('dice 4000000', SLOW)]
    for (const report of await Promise.all(reports.map(bytesOf)))
      expect(report.equals(Buffer.alloc(4_000_000, report.subarray(0, 16)))).toBe(true)
    await expect(client.download('dice 8000000', SLOW)).rejects.toThrow('at most 7 MiB')
    await expect(client.download('count', SLOW)).rejects.toMatchObject({ code: 'bad_answer' })

    // The file exceeds what the sockets buffer.
    const bytes = randomBytes(24_000_000)
    const { id } = await client.upload<{ id: string }>(bytes, 'mine')
    const link = await client.link(`get ${id}`)
    expect((await bytesOf(await fetch(link))).equals(bytes)).toBe(true)
    expect((await bytesOf(await client.download(`get ${id}`, SLOW))).equals(bytes)).toBe(true)

    // Both downloads stall while a ledger withdraws the access.
    const [stalled] = (await once(get(link), 'response')) as [IncomingMessage]
    const withdraw = async () => {
      await client.request(`lock ${id}`, SLOW)
      await delay(SECOND_MS)
    }
    const to = new WritableStream<Uint8Array>({ write: withdraw })
    await expect(client.download(`get ${id}`, { ...SLOW, to })).rejects.toThrow('not yours')
    await expect(stalled.toArray()).rejects.toThrow('aborted')

    const small = await client.upload<{ id: string }>(bytes.subarray(0, 100_000), 'mine')
    const smallLink = await client.link(`get ${small.id}`)
    await client.read(`get ${small.id}`, SLOW)
    const copies = readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((path) =>
      path.endsWith(`${small.id}.0`)
    )
    for (const path of copies) writeFileSync(join(dir, path), 'rot', { flag: 'r+' })
    // The node may have repaired a copy already.
    const answer = await fetch(smallLink)
    if (answer.ok) expect((await bytesOf(answer)).equals(bytes.subarray(0, 100_000))).toBe(true)
    else expect(await answer.text()).toContain('no intact copy')
  })
}
