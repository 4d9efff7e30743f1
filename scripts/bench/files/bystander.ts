/** Another user, in a thread of its own, so that the transfer's client does not delay its clock. */
import { setTimeout as delay } from 'node:timers/promises'
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import { HotPocketClient } from '../../../dist/client/node.js'
import { latencyOf } from '../measures.ts'

const PAUSE_MS = 50
const port = parentPort as MessagePort
const user = await HotPocketClient.connect(workerData as string, { reconnect: false, sign: true })

port.on('message', async (durationMs: number) => {
  const times: number[] = []
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; await delay(PAUSE_MS)) {
    const startMs = performance.now()
    await user.request('count')
    times.push(performance.now() - startMs)
  }
  port.postMessage(latencyOf(times))
})
port.postMessage('connected')
