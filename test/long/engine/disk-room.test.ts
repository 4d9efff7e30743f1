import { describe, expect, it, vi } from 'vitest'
import { Cluster } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { giveDisk } from '../../helpers/node-disk.ts'
import { canMountDisks } from '../../helpers/small-disk.ts'

/** What the contract writes takes seconds to fill it: a node that is kept waiting still looks in time. */
const DISK_MB = 128

vi.setConfig({ testTimeout: 600_000 })

const isPossible = canMountDisks()

describe(
  'a contract that stores more than the disks of all nodes hold',
  needs('root, to mount a file system', isPossible),
  () => {
    it('costs its execution, at once or little by little, and the network goes on, also after a restart', async () => {
      const cluster = await Cluster.create({ contract: 'obedient.sh', config: { exectimeout: 60_000 } })
      for (const node of cluster.nodes) await giveDisk(node, DISK_MB)
      await cluster.startAll()
      const user = await cluster.connect(0)
      const failures = () => user.notices.filter(({ notice }) => notice === 'execution_failed').length
      /** False when the execution has failed. */
      const store = async (mb: number): Promise<boolean> => {
        const [failed, answered] = [failures(), user.outputs.length]
        user.send(`store ${mb}\n`)
        await cluster.waitUntil('an answer', () => failures() > failed || user.outputs.length > answered, 120_000)
        return failures() === failed
      }
      expect(await store(1000)).toBe(false)
      expect(await user.ask('note a\n')).toBe('noted a\n')
      // Each of these fits, all of them do not.
      let count = 0
      while (await store(20)) count++
      expect(count).toBeGreaterThan(0)
      expect(await user.ask('count\n')).toBe('1 notes\n')
      expect(new Set(await cluster.stopAll())).toEqual(new Set(['exit code 0']))
      await cluster.startAll()
      expect(await (await cluster.connect(1)).ask('count\n')).toBe('1 notes\n')
    })
  }
)
