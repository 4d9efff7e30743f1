import { setTimeout as delay } from 'node:timers/promises'
import type { KeyPair } from '../../src/base/crypto/index.ts'
import type { Pace } from './hostile-user.ts'

/** The node that is attacked. */
export interface Target {
  host: string
  pubport: number
  peerport: number
  tcpport: number
  /** Encoded; needed by attacks on the peer port. Strangers get it by asking. */
  genesis?: Uint8Array
  /** The keys of a member whose node does not run. */
  memberKeys?: KeyPair
}

export interface AttackRun {
  /** Counts the answered requests, sent messages or opened connections. */
  count: () => number
  /** Lets some of the attack's users send inputs one by one, and measures their pace. */
  ask?: (users: number, durationMs: number) => Promise<Pace>
  stop: () => Promise<void>
}

export interface Attack {
  name: string
  /** The port that is attacked. */
  on: 'users' | 'peers'
  /** The number of the attack's users whose inputs are executed. The baseline gets as many honest users. */
  askers?: number
  start: (target: Target) => Promise<AttackRun>
}

/** Does it again and again until the run is stopped; `attack` says how much it did. */
export function keepOn(attack: () => Promise<number> | number, pauseMs: number): AttackRun {
  let [count, isOver] = [0, false]
  const done = (async () => {
    while (!isOver) {
      count += await attack()
      await delay(pauseMs)
    }
  })()
  return {
    count: () => count,
    stop: async () => {
      isOver = true
      await done
    }
  }
}
