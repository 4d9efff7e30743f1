import { describe, expect, it } from 'vitest'
import { ARCHIVE_PATIENCE_MS } from '../../../src/engine/replication/history/skip.ts'
import { KEPT_MIN } from '../../../src/storage/ledger/index.ts'
import type { SimulatedNode } from '../../cluster/simulated.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { entriesBelow, putBack } from '../whole/losses.ts'
import { DIR, LEDGERS_PATH, STATE_PATH } from '../whole/whole-node.ts'

const LOST = 'only here'

/** Putting back the journal too has the effect of a restore with `forget-votes`. */
const copyDisk = ({ whole: { machine } }: SimulatedNode) => ({
  entries: entriesBelow(machine.files, DIR),
  ledgers: machine.level(LEDGERS_PATH).copy()
})

const stateOf = ({ whole }: SimulatedNode) => whole.machine.files.get(`${STATE_PATH}/log`, 'read').data.view.toString()

/** Three of four validators go back to before a write, and close so many ledgers. The fourth then returns. */
async function returnAfter(ledgers: number, history = 0) {
  const cluster = await Cluster.simulate({ history })
  const [restored, away] = [cluster.nodes.slice(0, 3), cluster.node(3)]
  away.whole.keepAll()
  await cluster.startAll()
  await cluster.stopAll()
  const backups = restored.map((node) => ({ node, disk: copyDisk(node) }))
  await cluster.startAll()
  await cluster.closeLedgers(10, await cluster.connect(3), LOST)
  await cluster.stopAll()
  for (const { node, disk } of backups) putBack(node.whole, disk)
  for (const node of restored) await node.start()
  await cluster.waitUntilReady()
  await cluster.closeLedgers(ledgers, await cluster.connect(0), 'later')
  const written = away.ledgers.filter(({ inputs }) => inputs.length > 0)
  await away.start()
  return { cluster, away, written }
}

describe('a validator that was away while the others were restored', { timeout: 300_000 }, () => {
  it.each([1, 20])('keeps its state if their chain is %i ledgers past the backups', async (ledgers) => {
    const { cluster, away } = await returnAfter(ledgers)
    await away.waitFor('its finding', ({ sync }) => sync === 'forked')
    const untilMs = cluster.nowMs + ARCHIVE_PATIENCE_MS + 10_000
    await cluster.waitUntil('the time at which it would skip ahead', () => cluster.nowMs > untilMs, 120_000)
    expect(stateOf(away)).toContain(LOST)
    expect(stateOf(away)).not.toContain('later')
  })

  it('keeps its ledgers if they have pruned all that would show the fork', async () => {
    const { away, written } = await returnAfter(2 * KEPT_MIN + 100, 16)
    await away.waitUntil('their state', () => stateOf(away).includes('later'), 15 * 60_000)
    await away.waitFor('its return', ({ sync }) => sync === 'synced')
    expect(written).not.toEqual([])
    for (const { header, hash } of written) {
      const read = async () => (await away.whole.node?.ledgers.rangeOf(header.seq))?.link(header.seq)
      let kept: string | undefined
      void away.whole.run(read).then((link) => {
        kept = link?.hash ?? 'none'
      })
      expect(await away.waitUntil('its ledger', () => kept)).toBe(hash)
    }
  })
})
