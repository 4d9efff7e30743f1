import type { HotPocketClient } from '../../dist/client/node.js'

export interface Latency {
  p50Ms: number
  p99Ms: number
  maxMs: number
}

/** Resolves with the bytes of the next outputs of a user until `bytes` have come. */
function receive(user: HotPocketClient, bytes: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Uint8Array[] = []
    let length = 0
    const offs = [
      user.on('output', (output) => {
        chunks.push(output.bytes)
        length += output.bytes.length
        if (length >= bytes) finish(() => resolve(Buffer.concat(chunks)))
      }),
      user.on('notice', (notice) => finish(() => reject(new Error(`notice: ${JSON.stringify(notice)}`)))),
      user.on('close', ({ reason }) => finish(() => reject(new Error(`connection closed: ${reason}`))))
    ]
    const finish = (end: () => void): void => {
      for (const off of offs) off()
      end()
    }
  })
}

export function quantile(sorted: number[], q: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(q * sorted.length))] as number
}

/** Times one user's inputs from sending to the agreed output, with `pauseMs` after each answer. */
export async function measureLatency(user: HotPocketClient, count: number, pauseMs = 0): Promise<Latency> {
  const times: number[] = []
  for (let index = 0; index < count; index++) {
    if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs))
    const answer = receive(user, 6)
    const start = performance.now()
    await user.send('hello\n')
    await answer
    times.push(performance.now() - start)
  }
  return latencyOf(times)
}

export function latencyOf(times: number[]): Latency {
  times.sort((a, b) => a - b)
  // A slow contender's turn may have only two answers, whose median is not the slower one.
  const p50Ms = ((times[(times.length - 1) >> 1] as number) + quantile(times, 0.5)) / 2
  return { p50Ms, p99Ms: quantile(times, 0.99), maxMs: times.at(-1) as number }
}
