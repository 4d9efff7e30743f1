// The node's side of `client.download`. test/long/sdk/downloads.test.ts has real nodes.
import { setImmediate as settle } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { encodeQuestion, OPENING, PART_BYTES } from '../../../src/base/codec/file-parts.ts'
import { READS_PER_CONNECTION, type Upload } from '../../../src/users/reads/types.ts'
import { ConnectionDownloads } from '../../../src/users/websocket/downloads.ts'

const ID = 'ab'.repeat(16)
const partUnder = (id: string) =>
  `\x1e${id} bytes ${JSON.stringify({ name: 'a', type: '', size: 9 * PART_BYTES, hash: 'h', stored: 'f' })}\\n\n`

/** @param contract gets the message, and the id that the node has chosen */
function start(contract: (message: string, id: string) => string, isTaken = Promise.resolve(true)) {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const lend = vi.fn<Upload['lend']>((start, end, use) => use(Buffer.from(`<${end - start} bytes>`)))
  const read = vi.fn(async (content: Uint8Array, id: string) => ({
    outputs: [Buffer.from(contract(`${content}`, id))],
    seq: 1,
    findUpload: () => ({ lend })
  }))
  const downloads = new ConnectionDownloads(read)
  const replies: string[] = []
  const ask = (start: number, message = 'mine', length = 1e9) =>
    downloads.take(Buffer.concat([encodeQuestion({ id: ID, start, length }), Buffer.from(message)]), (...pieces) => {
      replies.push(`${Buffer.concat(pieces)}`)
      return isTaken
    })
  return { ask, replies, read, lend }
}

it('sends parts without the contract until its consent is old, and for no other message', async () => {
  let isAllowed = true
  const { ask, replies, read } = start((message, id) =>
    isAllowed && message.endsWith('mine') ? partUnder(id) : `\x1e${id} error not yours\n`
  )
  for (const start of [OPENING, 0, PART_BYTES]) await ask(start)
  expect([read.mock.calls.length, replies.at(-1)?.split('\n')[1]]).toEqual([1, `<${PART_BYTES} bytes>`])
  await ask(0, 'foreign')
  await ask(OPENING)
  isAllowed = false
  vi.advanceTimersByTime(500)
  await ask(0)
  expect([replies.at(-3), replies.at(-1)]).toEqual(Array(2).fill(`\x1e${ID} error not yours\n`))
})

it('runs a read for each question that brings no bytes, so that a flood of them is paced', async () => {
  const { ask, read } = start((_, id) => partUnder(id))
  await ask(OPENING)
  for (let count = 0; count < 3; count++) await ask(0, 'mine', 0)
  expect(read).toHaveBeenCalledTimes(4)
})

it('sends no upload for a part that a contract has only echoed', async () => {
  const { ask, replies, lend } = start((message) => message)
  await ask(0, partUnder(ID))
  expect([replies, lend.mock.calls.length]).toEqual([[''], 0])
})

it('holds one part for a client that asks for many and takes none', async () => {
  const { ask, lend } = start((_, id) => partUnder(id), new Promise(() => {}))
  for (let count = 0; count < READS_PER_CONNECTION; count++) void ask(0)
  await expect(ask(0)).rejects.toMatchObject({ code: 'busy' })
  await settle()
  expect(lend).toHaveBeenCalledTimes(1)
})
