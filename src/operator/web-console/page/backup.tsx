/** Lets the node make a backup on its own machine. The file holds the node's key, and never comes to the browser. */
import { formatBytes } from '../../../base/util/format.js'
import type { BackupProgress } from '../types.js'
import { request } from './requests.js'

const POLL_MS = 500

async function backUp(): Promise<string> {
  let progress = await request<BackupProgress>('backup', { body: {} })
  while (progress.state === 'running') {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
    progress = await request<BackupProgress>('backup')
  }
  if (progress.state === 'none') throw new Error('The node has restarted: make the backup again.')
  if (progress.state === 'failed') throw new Error(`No backup was made: ${progress.reason}`)
  const { seq, path, bytes, notes = [] } = progress.result
  const made = `The backup of ledger ${seq} is on the node’s machine, in ${path} (${formatBytes(bytes)}).`
  return [made, ...notes.map((note) => `Note: ${note}.`)].join(' ')
}

/** `run` comes from `useAction`, and shows the outcome. */
export function BackupButton({ run }: { run: (action: () => Promise<string>) => void }) {
  return (
    <button type="button" onClick={() => run(backUp)}>
      Make a backup
    </button>
  )
}
