import { setImmediate } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { TARGETS } from '../targets/index.ts'
import { Coverage } from './coverage.ts'
import { Fuzzer } from './fuzzer.ts'
import { CURRENT_HEAD_BYTES, type WorkerMessage, type WorkerTask } from './worker-task.ts'

const send = (message: WorkerMessage): void => parentPort?.postMessage(message)
const head = new Int32Array(workerData as SharedArrayBuffer, 0, 2)
const bytes = new Uint8Array(workerData as SharedArrayBuffer, CURRENT_HEAD_BYTES)

parentPort?.on('message', async (task: WorkerTask) => {
  const entry = TARGETS.find(({ name }) => name === task.target)
  if (entry === undefined) throw new Error(`there is no target ${task.target}`)
  const { executions, seconds, kinds, kept } = await Fuzzer.run(entry, {
    seed: task.seed,
    count: task.count,
    seconds: task.seconds,
    coverage: task.useCoverage ? new Coverage('/src/') : null,
    onInput: (input) => {
      const length = Math.min(input.length, bytes.length)
      bytes.set(input.subarray(0, length))
      head[1] = length
      Atomics.add(head, 0, 1)
    },
    onFinding: ({ input, finding }) => {
      const { cause, kind, message, stack = '' } = finding
      const origin = cause instanceof Error ? (cause.stack ?? '') : ''
      send({ type: 'finding', input, kind, message, stack: `${stack}\n${origin}` })
    }
  })
  // An unhandled rejection of the last input must count for this target.
  await setImmediate()
  send({ type: 'done', executions, seconds, kinds, kept })
})
