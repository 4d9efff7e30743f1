import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, onTestFinished } from 'vitest'
import { Internet } from '../../scripts/nat-lab/internet.ts'
import { LabNetwork, type NetworkPlan } from '../../scripts/nat-lab/network.ts'
import { findObstacle } from '../../scripts/nat-lab/system.ts'
import { skipFor } from '../helpers/needs.ts'

const obstacle = findObstacle()

/** A group of tests that is skipped, with the reason said, where the lab cannot be made. */
export function describeLab(name: string, tests: () => void): void {
  describe(name, skipFor(obstacle), tests)
}

/** Runs after the test, the last one first. */
export const onCleanup = onTestFinished

export async function createInternet(): Promise<Internet> {
  const internet = await Internet.create()
  onCleanup(() => internet.destroy())
  return internet
}

/** A network in a lab of its own; stopped and removed after the test. Nothing runs yet. */
export async function createNetwork(plan: NetworkPlan): Promise<LabNetwork> {
  const dir = await realpath(await mkdtemp(join(tmpdir(), 'hp-netns-')))
  onCleanup(async () => {
    if (process.env.HP_P2P_KEEP === undefined) await rm(dir, { recursive: true, force: true, maxRetries: 3 })
  })
  const network = await LabNetwork.create(await createInternet(), dir, plan)
  onCleanup(() => network.destroy())
  return network
}
