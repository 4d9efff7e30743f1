// No timeout covers an import, so one that stalls would hang the whole run.
import { keepWakingThreadPool } from '../../src/base/system/wake-thread-pool.ts'

// A worker loads this anew for each test file.
const STARTED = Symbol.for('hp-p2p.wakeThreadPool')
if (!Reflect.has(process, STARTED)) Reflect.set(process, STARTED, keepWakingThreadPool())
