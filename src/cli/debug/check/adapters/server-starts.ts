/** Counts the starts of a web server. Only its adapter sees them all, so `check` asks it to announce each in the log. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ANNOUNCEMENT } from '../../../../adapters/options.ts'
import { LOG_FILES } from '../../../../base/logs/index.ts'
import { OPEN_READ } from '../../../../storage/state/index.ts'
import type { ScratchNode } from '../../scratch-node.ts'
import type { Progress } from '../progress.ts'

/** Returns what the contract has printed since the last call, and counts the announcements in place of showing them. */
export async function takePrinted(node: ScratchNode, logDir: string, progress: Progress): Promise<string> {
  const log = await readFile(join(logDir, LOG_FILES.stderr), { flag: OPEN_READ }).catch(() => Buffer.alloc(0))
  for (let at = log.indexOf(ANNOUNCEMENT); at >= 0; at = log.indexOf(ANNOUNCEMENT, at + 1)) progress.starts++
  return `${await node.takePrinted(logDir)}\n`.replaceAll(`${ANNOUNCEMENT}\n`, '').trimEnd()
}
