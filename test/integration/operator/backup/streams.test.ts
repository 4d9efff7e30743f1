/** Backups and exports that pass through pipes. test/long/operator/backup-room.test.ts has real commands and disks. */
import { once } from 'node:events'
import * as fs from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { type Send, sendTo } from '../../../../src/base/util/send.ts'
import { orderArchive } from '../../../../src/cli/operator/order-archive.ts'
import { receiveFile, streamFile } from '../../../../src/operator/admin-api/file-stream.ts'
import { adminSocketPath } from '../../../../src/operator/admin-api/index.ts'
import { closeServer } from '../../../../src/operator/admin-api/server.ts'
import { shortSocketPath } from '../../../../src/operator/admin-api/socket-path.ts'
import {
  backUp,
  exportLedgers,
  readBackupStatus,
  restoreBackup,
  verifyExport
} from '../../../../src/operator/backup/index.ts'
import { extractState } from '../../../../src/operator/backup/stored-state.ts'
import { quickDir } from '../../../helpers/quick-dir.ts'
import { type OpenNode, openNewNode } from './stopped-node.ts'

const NEVER = new AbortController().signal

let root: string
let node: OpenNode

beforeEach(async () => {
  root = fs.mkdtempSync(join(quickDir(), 'hp-streams-'))
  node = await openNewNode(join(root, 'node'), 2_500_000)
})

afterEach(async () => {
  vi.useRealTimers()
  await Promise.all([node.state.close(), node.ledgers.close()])
  fs.rmSync(root, { recursive: true })
})

async function collect(write: (send: Send) => Promise<unknown>): Promise<Buffer> {
  const pieces: Buffer[] = []
  await write(async (piece) => void pieces.push(piece))
  return Buffer.concat(pieces)
}

/** Its first pieces are shorter than any header. */
const pipeOf = (bytes: Buffer) => ({
  name: 'the pipe',
  content: Readable.from([
    bytes.subarray(0, 1),
    bytes.subarray(1, 9),
    bytes.subarray(9, 1 << 20),
    bytes.subarray(1 << 20)
  ])
})

it.each([false, true])(
  'restores and queries a stream, but none that is cut or altered; encrypted: %s',
  async (isEncrypted) => {
    const identities = [await generateIdentity()]
    const recipients = isEncrypted ? [await identityToRecipient(identities[0] as string)] : []
    const bytes = await collect((send) =>
      receiveFile(
        streamFile((to) => backUp(node, to, { recipients }), NEVER),
        send
      )
    )
    expect(readBackupStatus(node.dir).last).toBeNull()
    const restore = (given: Buffer) => restoreBackup(pipeOf(given), join(root, 'restored'), { identities })
    const query = (given: Buffer) => extractState(pipeOf(given), fs.mkdtempSync(join(node.dir, 'q')), NEVER, identities)
    const alter = (at: number) => Buffer.from(bytes).fill(bytes.readUInt8(at) ^ 1, at, at + 1)
    const cuts = [500, 1_500_000, -38, -37, -1].map((end) => bytes.subarray(0, end))
    const altered = [isEncrypted ? 500 : bytes.indexOf('"seckey"'), 1_500_000, bytes.length - 1].map(alter)
    for (const damaged of [...cuts, ...altered, Buffer.concat([bytes, Buffer.of(0)])]) {
      await expect(restore(damaged)).rejects.toThrow(/^the pipe is damaged: .*(end is missing|altered)/)
      await expect(query(damaged)).rejects.toThrow(/^the pipe is damaged/)
      expect(fs.readdirSync(root)).toEqual(['node'])
    }
    expect((await restore(bytes)).stateRoot).toBe(node.state.committedRoot)
    expect(fs.readdirSync(join((await query(bytes)).stateDir, '..'))).toEqual(['state'])
  }
)

it('verifies a streamed export only if it is whole', async () => {
  const bytes = await collect((send) => exportLedgers(node.ledgers, send))
  expect(await verifyExport(pipeOf(bytes))).toMatchObject({ bytes: bytes.length })
  await expect(verifyExport(pipeOf(bytes.subarray(0, -37)))).rejects.toThrow('its end is missing')
  await expect(verifyExport(pipeOf(Buffer.alloc(0)))).rejects.toThrow('is not an hp-p2p ledger export')
})

it('ends a restore that waits for a silent pipe', async () => {
  const [content, stop] = [new PassThrough(), new AbortController()]
  content.write((await collect((send) => backUp(node, send, {}))).subarray(0, 1_500_000))
  const restoring = restoreBackup({ name: 'the pipe', content }, join(root, 'restored'), { signal: stop.signal })
  await expect.poll(() => fs.readdirSync(root), { timeout: 30_000 }).toHaveLength(2)
  stop.abort(new Error('stopped'))
  await expect(restoring).rejects.toThrow(/^stopped$/)
  expect(fs.readdirSync(root)).toEqual(['node'])
})

it.each(['stalls', 'leaves'])('releases the ledgers if the reader %s', async (how) => {
  const [unpin, leaving] = [vi.fn(), new AbortController()]
  vi.spyOn(node.ledgers, 'pin').mockResolvedValue({ [Symbol.dispose]: unpin })
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const ended = new Promise<AsyncIterable<Uint8Array>>((resolve) => {
    const lines = streamFile((send) => backUp(node, send, {}).finally(() => resolve(lines)), leaving.signal)
    void once(lines as PassThrough, 'readable').then(() => {
      expect(unpin).not.toHaveBeenCalled()
      if (how === 'stalls') vi.advanceTimersByTime(24 * 3_600_000)
      else leaving.abort(new Error('it has left'))
    })
  })
  const lines = await ended
  expect(unpin).toHaveBeenCalled()
  await expect(receiveFile(lines, async () => {})).rejects.toThrow(how === 'stalls' ? 'within a day' : 'it has left')
})

it('gives a reader a day, however long it pauses', async () => {
  vi.useFakeTimers()
  const slow = new PassThrough({ highWaterMark: 1 })
  const send = sendTo(slow)
  setInterval(() => slow.read(), 5 * 3_600_000)
  let sent = 0
  const sending = (async () => {
    for (; ; sent++) await send(Buffer.alloc(2))
  })().catch((error: Error) => error.message)
  await vi.advanceTimersByTimeAsync(24 * 3_600_000)
  expect([await sending, sent]).toEqual([expect.stringContaining('within a day'), 4])
})

/** Serves the node's admin socket with `listener`, and orders a backup from it. */
async function orderFrom(listener: Parameters<typeof createServer>[1]): Promise<Buffer> {
  const server = createServer(listener)
  const short = await shortSocketPath(adminSocketPath(node.dir))
  await once(server.listen(short.path), 'listening').finally(() => short.release())
  onTestFinished(() => closeServer(server))
  const offline = () => Promise.reject(new Error('a second backup was begun'))
  return await collect(orderArchive({ dir: node.dir, route: '/v1/backup', body: {}, json: false }, offline))
}

it('begins no second backup in the same stream if the node stops', async () => {
  const ordering = orderFrom((_, response) =>
    response.write('{"kind":"data","base64":"aHA="}\n', () => response.destroy())
  )
  await expect(ordering).rejects.toThrow('stopped before the file was complete')
})
