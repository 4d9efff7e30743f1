/** Lets the node make a backup on its own machine. The file holds the node's key, and never comes to the browser. */
import type { ComponentChildren as Children } from 'preact'
import { useState } from 'preact/hooks'
import { formatBytes } from '../../../base/util/format.ts'
import type { BackupProgress } from '../types.ts'
import { Loaded, POLL_MS, useData } from './loading.tsx'
import { Button, Notice } from './parts.tsx'
import { request } from './requests.ts'

function Outcome({ progress }: { progress: BackupProgress }) {
  if (progress.state === 'running') return <Notice tone="plain" text="The backup is being made…" />
  if (progress.state === 'none') return <Notice tone="bad" text="The node has restarted: make the backup again." />
  if (progress.state === 'failed') return <Notice tone="bad" text={`No backup was made: ${progress.reason}`} />
  const { seq, path, bytes, notes } = progress.result
  const text = `The backup of ledger ${seq} is on the node’s machine, in ${path} (${formatBytes(bytes)}).`
  return <Notice tone="good" text={text} lines={notes} />
}

/** `isAwaited` holds from the click until a backup has succeeded. */
export function useBackup(): { button: Children; outcome: Children; isAwaited: boolean } {
  // Health and a review may both be open, and a count would give one the other's answer.
  const [askedMs, setAskedMs] = useState(0)
  const data = useData<BackupProgress | null>({
    key: ['backup', askedMs],
    // The first call starts the backup. Repeating it is harmless.
    load: async (signal, known) =>
      askedMs === 0 ? null : await request('backup', { ...(!known && { body: {} }), signal }),
    refreshMs: (progress) => progress?.state === 'running' && POLL_MS
  })
  const state = data.value?.state
  return {
    button: <Button label="Make a backup" disabled={state === 'running'} onClick={() => setAskedMs(Date.now())} />,
    outcome: askedMs > 0 && <Loaded data={data}>{(progress) => progress && <Outcome progress={progress} />}</Loaded>,
    isAwaited: askedMs > 0 && state !== 'done'
  }
}
