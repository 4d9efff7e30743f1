// The node reads what a contract writes in timers and socket callbacks, where a thrown error would only be logged.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { MessageSocket } from '../../../src/base/system/libc.ts'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { OutputStreams, type StreamCalls } from '../../../src/contract/hotpocket/output-streams.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/limits.ts'
import { MessageChannel } from '../../../src/contract/party-line/message-channel.ts'
import { AnswerReader } from '../../../src/contract/resident/frames.ts'
import { makeExecution, makeRunner, NODE, textOf } from './helpers.ts'
import { makeContractDir } from './hotpocket-helpers.ts'

const FAULT = new RangeError('Array buffer allocation failed')

function fail(): never {
  throw FAULT
}

function useFakeTimers(): void {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
}

describe('an execution has no result after a fault of the node in reading', () => {
  it("a resident program's frames", async () => {
    const program = readFileSync(join(PACKAGE_DIR, 'test/fixtures/contracts/resident.cjs'), 'utf8')
    const runner = makeRunner(process.execPath, {
      dir: makeContractDir(),
      args: ['-e', program],
      settings: ['resident=true']
    })
    const run = (seq: number) => runner.execute({ ...makeExecution([[';']], seq, [NODE]), continues: true })
    const take = vi.spyOn(AnswerReader.prototype, 'take').mockImplementationOnce(fail)
    onTestFinished(() => take.mockRestore())
    await expect(run(1)).rejects.toBe(FAULT)
    // The count begins again in a new process.
    expect(textOf(await run(2))).toBe('1')
  })

  it("the users' sockets", () => {
    useFakeTimers()
    const receive = vi.fn(() => ({ kind: 'nothing' })).mockImplementationOnce(fail)
    const libc = { openStreamSockets: () => [-1, -1], listReadable: (fds: number[]) => fds, receive }
    const streams = new OutputStreams(libc as unknown as StreamCalls, DEFAULT_LIMITS)
    streams.open(NODE)
    streams.start()
    vi.runOnlyPendingTimers()
    expect(() => streams.drain()).toThrow(FAULT)
  })

  it('the party line or the control channel', () => {
    useFakeTimers()
    const receive = vi.fn(() => ({ kind: 'nothing', size: 0 })).mockReturnValueOnce({ kind: 'message', size: 1 })
    const socket = { receive, onStarted: () => {}, close: () => {} }
    const channel = new MessageChannel(socket as unknown as MessageSocket, 100)
    channel.start({ onMessage: fail, onClosed: () => {} })
    vi.runOnlyPendingTimers()
    expect(() => channel.drain()).toThrow(FAULT)
  })
})
