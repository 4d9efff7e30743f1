import fs from 'node:fs'
import { join } from 'node:path'
import type { ContractDriver } from './library-suite.ts'

/** Runs a ledger. If it fails, this puts the state back as a node does, and returns null. */
export async function runOrUndo(contract: ContractDriver, dir: string, requests: unknown[]): Promise<unknown[] | null> {
  const [state, agreed] = [join(dir, 'state'), join(dir, 'agreed')]
  fs.cpSync(state, agreed, { recursive: true })
  const answers = await contract.run(requests).catch(() => null)
  fs.rmSync(answers === null ? state : agreed, { recursive: true })
  if (answers === null) fs.renameSync(agreed, state)
  return answers
}
