import { setTimeout as delay } from 'node:timers/promises'
import { createKeyPair, Signer } from '../../src/base/crypto/index.ts'
import type { AttackRun } from '../../test/helpers/attack.ts'

const ROUND_MS = 10

/**
 * Burns CPU for the baseline by signing, as attackers do, but sends nothing.
 * @param load the fraction of a processor to use, 0 to 1
 */
export function keepBusy(load: number): AttackRun {
  const signer = new Signer(createKeyPair())
  const bytes = Buffer.alloc(200)
  let [count, isOver] = [0, false]
  const work = (async () => {
    while (!isOver) {
      const startMs = performance.now()
      // CPU time counts here, because other processes preempt this process.
      const { user, system } = process.cpuUsage()
      const used = (): number => {
        const now = process.cpuUsage({ user, system })
        return (now.user + now.system) / 1000
      }
      do {
        signer.sign(bytes)
        count++
      } while (used() < load * ROUND_MS)
      await delay(Math.max(0, ROUND_MS - (performance.now() - startMs)))
    }
  })()
  return {
    count: () => count,
    stop: async () => {
      isOver = true
      await work
    }
  }
}
