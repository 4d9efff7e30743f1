/**
 * Does one operation on a state and is killed by SIGKILL in the middle of it.
 * Arguments: mode, directory, seed, and a `Kill` in JSON. If it gets to the end, it prints the time and calls that it took.
 */
import fs from 'node:fs'
import path from 'node:path'
import { Worker } from 'node:worker_threads'
import { pino } from 'pino'
import { hashState, syncState } from '../../../../../src/storage/state/index.ts'
import { StateStore } from '../../../../../src/storage/state/store.ts'
import { changeFiles } from './change-files.ts'
import type { Kill } from './child-process.ts'
import { serveTree } from './serve-tree.ts'

const [mode, dir, seedText, killText] = process.argv.slice(2) as [string, string, string, string]
const seed = Number(seedText)
const kill = JSON.parse(killText) as Kill
const stateDir = path.join(dir, 'state')
const log = pino({ level: 'silent' })
// Taken before the calls are counted.
const { writeSync } = fs
const say = (word: string) => writeSync(1, `${word}\n`)
const die = () => process.kill(process.pid, 'SIGKILL')

const KILLER = `
  const { parentPort, workerData } = require('node:worker_threads')
  const flags = new Int32Array(workerData.shared)
  parentPort.postMessage('ready')
  Atomics.wait(flags, 0, 0)
  Atomics.wait(flags, 1, 0, workerData.delayMs)
  process.kill(process.pid, 'SIGKILL')
`

/** Returns what starts the delay. */
async function armKiller(): Promise<() => void> {
  if (kill.afterMs === undefined) return () => undefined
  const shared = new SharedArrayBuffer(8)
  const worker = new Worker(KILLER, { eval: true, workerData: { shared, delayMs: kill.afterMs } })
  await new Promise((resolve) => worker.once('message', resolve))
  const flags = new Int32Array(shared)
  return () => {
    Atomics.store(flags, 0, 1)
    Atomics.notify(flags, 0)
  }
}

let calls = 0

/** Counts the calls of the file system from now on, and dies before the one that `kill` names. */
function countCalls(): void {
  for (const [name, original] of Object.entries(fs)) {
    if (
      typeof original !== 'function' ||
      !/^(open|read|write|rename|mkdir|rm|unlink|f?sync|fdatasync|l?stat)/.test(name)
    )
      continue
    const counted = (...args: unknown[]): unknown => {
      if (++calls === kill.atCall) die()
      return Reflect.apply(original, fs, args)
    }
    // `promisify` reads a symbol of the original.
    Object.assign(fs, { [name]: Object.defineProperties(counted, Object.getOwnPropertyDescriptors(original)) })
  }
}

const openStore = () => StateStore.open({ stateDir, metaDir: path.join(dir, 'hist'), log })

/** As a node writes its ledger before it commits. */
function agreeOn(root: string): void {
  fs.writeFileSync(path.join(dir, 'agreed.tmp'), root)
  fs.renameSync(path.join(dir, 'agreed.tmp'), path.join(dir, 'agreed'))
}

/** What comes before the operation; returns the operation. */
async function prepare(begin: () => void): Promise<() => Promise<unknown> | undefined> {
  if (mode === 'execution') return () => changeFiles(stateDir, seed)
  const store = await openStore()
  if (mode === 'copy' || mode === 'install') {
    const source = path.join(dir, `source${seed % 2}`)
    const { tree, root } = await hashState(source)
    return () =>
      syncState({
        store,
        target: root,
        log,
        fetchChunks: serveTree(source, tree, root),
        onBadSource: () => undefined,
        onProgress: ({ phase }) => {
          say(phase)
          if (phase === kill.atPhase) die()
          if (mode === 'install' && phase === 'applying') begin()
        }
      })
  }
  if (mode === 'ledgers') {
    return async () => {
      for (const ledger of [0, 1]) {
        changeFiles(stateDir, 2 * seed + ledger)
        const { root } = await store.scan()
        await store.preserve()
        agreeOn(root)
        await store.commit(root)
      }
      await store.writeBack()
      await store.close()
    }
  }
  changeFiles(stateDir, seed)
  if (mode === 'scan') return () => store.scan()
  const { root } = await store.scan()
  if (mode === 'rollback') return () => store.rollback()
  agreeOn(root)
  return () => store.commit(root)
}

let startMs = 0
const startKiller = await armKiller()
const begin = (): void => {
  if (startMs > 0) return
  countCalls()
  startMs = performance.now()
  startKiller()
}
const operation = await prepare(begin)
say('begin')
if (mode !== 'install') begin()
await operation()
say(`end ${performance.now() - startMs} ${calls}`)
// Node.js can hang for good in an orderly exit (nodejs/node#54918), and no test here needs one.
die()
