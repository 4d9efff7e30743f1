/** Makes the backups that an operator asks for in the console. One may outlast any request, so it runs in the background. */

import { messageOf } from '../../base/util/thrown.js'
import type { BackupResult } from '../admin-api/index.js'
import type { BackupProgress, ConsoleBackups } from '../web-console/index.js'

export function createConsoleBackups(backUp: () => Promise<BackupResult>): ConsoleBackups {
  let progress: BackupProgress = { state: 'none' }
  async function run(): Promise<void> {
    progress = { state: 'running' }
    try {
      progress = { state: 'done', result: await backUp() }
    } catch (error) {
      progress = { state: 'failed', reason: messageOf(error) }
    }
  }
  return {
    progress: () => progress,
    start() {
      if (progress.state !== 'running') void run()
      return progress
    }
  }
}
