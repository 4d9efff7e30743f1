import { randomBytes } from 'node:crypto'
import { copyFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { READS_PER_USER } from '../../../src/users/index.ts'
import { Cluster } from '../../helpers/cluster.ts'

const SLOW = { timeoutMs: 200_000 }

it("25 MB are uploaded once through a validator's death, while others are served, and only their owner gets them", async () => {
  const config = { reads: 'on', readtimeout: 60_000, unsignedinputs: 'off', binsettings: ['resident=true'] }
  const cluster = await Cluster.create({ contract: 'switch.sh', config })
  for (const { dir } of cluster.nodes) {
    await copyFile(join(PACKAGE_DIR, 'test/fixtures/files/contract.mjs'), join(dir, 'bin/contract.mjs'))
    await copyFile(join(PACKAGE_DIR, 'dist/sdk/contract.js'), join(dir, 'bin/hp-contract.mjs'))
    await writeFile(join(dir, 'bin/command'), 'exec node bin/contract.mjs\n')
  }
  await cluster.startAll()
  const urls = cluster.nodes.map(({ userUrl }) => userUrl)
  const [owner, other] = [await HotPocketClient.connect(urls), await HotPocketClient.connect(cluster.node(3).userUrl)]
  onTestFinished(async () => void (await Promise.all([owner.close(), other.close()])))

  const bytes = randomBytes(25_000_000)
  const progress: number[] = []
  const meanwhile: Promise<number>[] = []
  let killed: Promise<void> | undefined
  const onProgress = (stored: number): void => {
    progress.push(stored)
    if (stored < bytes.length / 2) meanwhile.push(other.request<number>('count', SLOW))
    // The node dies with the next piece on its way.
    if (stored > bytes.length / 3) killed ??= other.read('count', SLOW).then(() => cluster.node(0).kill())
  }
  const file = new File([bytes], 'Straße.pdf', { type: 'application/pdf' })
  const { id } = await owner.upload<{ id: string }>(file, 'mine', { onProgress })
  await killed
  expect(owner.url).not.toBe(urls[0])
  expect(progress).toEqual([...new Set([0, ...progress, bytes.length])].sort((a, b) => a - b))
  // An answer of 0 stems from a ledger before the upload's end.
  expect(new Set(await Promise.all(meanwhile))).toEqual(new Set([0]))
  expect(await other.request('count', SLOW)).toBe(1)

  const link = await owner.link(`get ${id}`)
  const whole = await fetch(link)
  expect(whole.headers.get('content-disposition')).toContain("filename*=UTF-8''Stra%C3%9Fe.pdf")
  expect(Buffer.from(await whole.arrayBuffer()).equals(bytes)).toBe(true)
  const elsewhere = link.replace(new URL(link).host, new URL(urls[3] as string).host)
  const headers = { Range: 'bytes=20000000-20000009', 'If-Range': whole.headers.get('etag') as string }
  expect(Buffer.from(await (await fetch(elsewhere, { headers })).arrayBuffer())).toEqual(bytes.subarray(2e7, 2e7 + 10))
  for (const foreign of [await other.link(`get ${id}`), link.replace(/&user=.*/, '')])
    expect(await (await fetch(foreign)).json()).toMatchObject({ reason: 'not yours' })
  // These reads wait for a ledger that does not come. They fill their sender's places, and leave the owner's free.
  const flood = new AbortController()
  const waiting = link.replace(/after=\d+/, 'after=999999')
  const floodOne = () => fetch(waiting, { signal: flood.signal })
  onTestFinished(() => flood.abort())
  await Promise.race(Array.from({ length: READS_PER_USER + 1 }, floodOne))
  expect(await owner.read(`get ${id}`)).toEqual({ name: 'Straße.pdf', type: 'application/pdf', size: bytes.length })
}, 600_000)
