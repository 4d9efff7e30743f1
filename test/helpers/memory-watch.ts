import { onTestFinished } from 'vitest'
import { residentBytes } from './hostile-user.ts'
import type { NodeProcess } from './node-process.ts'

const SAMPLE_MS = 50

/** Samples resident memory until the test ends. The returned function gives the largest growth of any node so far, in bytes. */
export function watchMemory(nodes: NodeProcess[]): () => number {
  const atRest = new Map(nodes.map((node) => [node, residentBytes(node.pid)]))
  let most = 0
  const timer = setInterval(() => {
    for (const [node, bytes] of atRest) {
      const growth = node.isRunning ? residentBytes(node.pid) - bytes : 0
      if (growth > most) most = growth
    }
  }, SAMPLE_MS)
  onTestFinished(() => clearInterval(timer))
  return () => most
}
