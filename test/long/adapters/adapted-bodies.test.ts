/** What clients send to an adapted server and get from it, at a real node and at full size. */
import { hash, randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { withNodes } from '../../differential/sites.ts'
import { GalleryNetwork } from '../../gallery/network.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { writeTree } from '../../helpers/trees.ts'

const PROJECT = {
  'contract.json': JSON.stringify({
    adapter: 'http',
    binary: 'node',
    binargs: ['bin/app.cjs'],
    adapteroptions: { timeout: 19, maxbody: 100, reads: ['/fetch'] }
  }),
  // The response to /fetch begins with other bytes each time, so it cannot be put together from repetitions.
  'bin/app.cjs': `
const [fs, { pipeline }] = [require('fs'), require('stream/promises')]
require('http').createServer(async (request, response) => {
  if (request.url === '/') return response.end()
  if (request.url === '/private') return request.resume().on('end', () => response.writeHead(401).end())
  if (request.method === 'PUT') {
    await pipeline(request, fs.createWriteStream('body'))
    fs.writeFileSync('meta', request.headers['x-amz-meta-order_id'] + ' ' + request.headers.hp_user)
    return response.end()
  }
  if (request.url === '/fetch') response.write(require('crypto').randomBytes(16))
  fs.createReadStream(request.url === '/meta' ? 'meta' : 'body').pipe(response)
}).listen(8000)`
}
const packed = gzipSync('text')
const headers = { 'content-encoding': 'gzip', 'x-amz-meta-order_id': '7', hp_user: 'boss' }

const askerOf =
  (network: GalleryNetwork, node: number) =>
  async (path: string, init?: RequestInit): Promise<Buffer> => {
    const response = await fetch(network.originOf(node) + path, init)
    expect(response.ok || (await response.text())).toBe(true)
    return Buffer.from(await response.arrayBuffer())
  }

it('stores a gzip object with its metadata, and carries 100 MiB both ways', { timeout: 600_000 }, async () => {
  const [project, dir] = [writeTree(await makeTempDir(), PROJECT), join(await makeTempDir(), 'net')]
  await GalleryNetwork.with({ project, dir, nodes: 1, timeout: 60 }, async (network) => {
    const ask = askerOf(network, 0)
    await ask('/a.gz', { method: 'PUT', body: packed, headers })
    expect([await ask('/body'), String(await ask('/meta'))]).toEqual([packed, '7 undefined'])

    const body = randomBytes(100 * 2 ** 20)
    await ask('/large', { method: 'PUT', body })
    await network.settle()
    expect(hash('sha1', (await ask('/fetch', { method: 'POST' })).subarray(16))).toBe(hash('sha1', body))
    expect(JSON.stringify(network.nodes[0]?.warnings())).not.toContain('the server wrote')
  })
})

it('stores only one large body that the server refuses to a stranger', { timeout: 600_000 }, async () => {
  const [project, dir] = [writeTree(await makeTempDir(), PROJECT), join(await makeTempDir(), 'net')]
  await GalleryNetwork.with({ project, dir, nodes: 1, timeout: 60 }, async (network) => {
    const put = (path: string) => fetch(network.originOf(0) + path, { method: 'PUT', body: randomBytes(7 * 2 ** 20) })
    expect((await put('/private')).status).toBe(401)
    const { status, headers } = await put('/private')
    expect([status, Number(headers.get('retry-after')) > 3600]).toEqual([429, true])

    await askerOf(network, 0)('/small', { method: 'PUT', body: 'a login' })
    expect((await put('/large')).status).toBe(200)
  })
})

it('unpacks for a server with "verbatim": false, and carries a large body to all nodes', {
  timeout: 900_000
}, async () => {
  const base = await makeTempDir()
  const adapteroptions = { timeout: 19, maxbody: 100, verbatim: false }
  const json = JSON.stringify({ ...JSON.parse(PROJECT['contract.json']), adapteroptions })
  const project = writeTree(join(base, 'project'), { ...PROJECT, 'contract.json': json })
  await withNodes({ project, dir: join(base, 'net'), nodes: 2, main: MAIN }, async (network) => {
    const [atFirst, atSecond] = [askerOf(network, 0), askerOf(network, 1)]
    await atFirst('/a.gz', { method: 'PUT', body: packed, headers })
    await network.settle()
    expect(`${await atFirst('/body')} ${await atFirst('/meta')}`).toBe('text undefined undefined')

    const body = randomBytes(7 * 2 ** 20)
    await atFirst('/large', { method: 'PUT', body })
    expect(await network.hasOneState()).toBe(true)
    expect(hash('sha1', await atSecond('/body'))).toBe(hash('sha1', body))
  })
})
