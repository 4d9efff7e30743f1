import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { StateStore } from '../../../../src/storage/state/store.ts'
import { onCleanup } from '../../../helpers/cleanup.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { log } from '../../storage/ledger/chain.ts'

export type Files = Record<string, string | Uint8Array>

export function writeFiles(dir: string, files: Files, mode = 0o644): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), content, { mode })
  }
}

/** A real state store. `write` changes files as a contract would, and returns the new root. */
export async function openState() {
  const dir = await makeTempDir()
  const state = await StateStore.open({ stateDir: join(dir, 'state'), metaDir: join(dir, 'hist/state'), log })
  onCleanup(() => state.close())
  const write = async (files: Files) => {
    writeFiles(state.stateDir, files)
    return (await state.scan()).root
  }
  return { dir, state, write }
}
