/** The scenes of `npm run bench return`, and the program that each runs. */
import { execFileSync } from 'node:child_process'
import { copyFile, mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'

export interface Scene {
  validators: number
  /** How many of them stop and return together. */
  returning: number
  /** What a request does. `computeMs` is the time on one whole core. */
  sleepMs: number
  computeMs: number
  rows: number
  /** The size of the SQLite database. */
  stateMb: number
  /** Each node's share of a core, or 0 for no limit. */
  cores: number
  /** The link of the returning node, or 0 for no limit. */
  linkMbit: number
  /** The delay between any two nodes, each way. */
  delayMs: number
  isAdapted: boolean
  /** An invited node joins, or a validator only claims a backlog, instead of a return. */
  event: 'return' | 'join' | 'lie'
}

const SMALL: Scene = {
  ...{ validators: 4, returning: 1, sleepMs: 20, computeMs: 0, rows: 0, stateMb: 0 },
  ...{ cores: 0, linkMbit: 0, delayMs: 0, isAdapted: false, event: 'return' }
}

export const SCENES: Record<string, Scene> = {
  small: SMALL,
  cpu: { ...SMALL, cores: 0.2, sleepMs: 0, computeMs: 4 },
  'cpu-light': { ...SMALL, cores: 0.2, sleepMs: 0 },
  adapted: { ...SMALL, isAdapted: true },
  'sqlite-link': { ...SMALL, stateMb: 150, rows: 5, linkMbit: 100 },
  join: { ...SMALL, stateMb: 100, rows: 1, linkMbit: 20, event: 'join' },
  distant: { ...SMALL, delayMs: 25 },
  seven: { ...SMALL, validators: 7, returning: 2 },
  large: { ...SMALL, stateMb: 1500, rows: 5, linkMbit: 100 },
  liar: { ...SMALL, event: 'lie' }
}

/** A row takes about 1 KiB. */
export const rowsOf = ({ stateMb }: Scene): number => stateMb * 1024

/** @param main the build's program, beside which its contract library lies */
export async function writeProject(dir: string, scene: Scene, main: string): Promise<string> {
  for (const folder of ['bin', 'state']) await mkdir(join(dir, folder), { recursive: true })
  const file = scene.isAdapted ? 'server.py' : 'contract.mjs'
  await copyFile(new URL(file, import.meta.url), join(dir, 'bin', file))
  if (!scene.isAdapted) await copyFile(join(dirname(main), '../sdk/contract.js'), join(dir, 'bin/hp-contract.mjs'))
  const program = scene.isAdapted
    ? { binary: '/usr/bin/python3', adapter: 'http', adapteroptions: { shutdown: false } }
    : { binary: 'node', resident: true, frames: true, budget: 5000, unsignedinputs: 'off', onetimeusers: true }
  await writeFile(join(dir, 'contract.json'), JSON.stringify({ ...program, binargs: [`bin/${file}`] }))
  if (scene.stateMb > 0) {
    const sql = `CREATE TABLE items (id INTEGER PRIMARY KEY, count, padding);
      WITH RECURSIVE ids (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids WHERE id + 1 < ${rowsOf(scene)})
      INSERT INTO items SELECT id, 1000, randomblob(990) FROM ids`
    const script = 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])'
    execFileSync('python3', ['-c', script, join(dir, 'state/db.sqlite'), sql])
  }
  return dir
}
