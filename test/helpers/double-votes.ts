import { expect } from 'vitest'
import type { Cluster } from './cluster.ts'
import { warningsOf } from './warnings.ts'

const WRONG = /signed two|left out|faulty/

/** Checks that no validator was seen to equivocate or to send a dishonest message. */
export async function expectNoDoubleVotes(cluster: Cluster): Promise<void> {
  for (const status of await cluster.statuses()) expect(warningsOf(status).join()).not.toContain('signed two')
  for (const node of cluster.nodes) expect(node.log().filter(({ msg }) => WRONG.test(String(msg)))).toEqual([])
}
