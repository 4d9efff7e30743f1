import { reserveOf } from '../../src/base/system/disk-reserve.ts'

const [BLOCK, BLOCKS] = [4096, 2 ** 28]
const free = Math.floor((1.9 * reserveOf(BLOCK * BLOCKS)) / BLOCK)
const disk = JSON.stringify({ bsize: BLOCK, frsize: BLOCK, blocks: BLOCKS, bfree: free, bavail: free })
const code = `import fs from 'node:fs'; const real = fs.statfsSync; fs.statfsSync = (path) => ({ ...real(path), ...(path.endsWith('ledgers') && ${disk}) })`

/** Flags of Node.js that hold a node's backfill: its disk seems to have room for everything else. */
export const NO_ROOM_FOR_HISTORY = ['--import', `data:text/javascript,${encodeURIComponent(code)}`]
