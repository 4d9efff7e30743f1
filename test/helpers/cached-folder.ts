import { hash } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { run } from './pack.ts'

/** Returns a folder that `script` has filled once. A lock serves the test files that ask together. */
export async function cached(name: string, script: string, key = '', args: string[] = []): Promise<string> {
  const folder = join('/var/cache/hp-p2p-tests', `${name}-${hash('sha256', script + key).slice(0, 8)}`)
  mkdirSync(folder, { recursive: true })
  const once = `[ ! -e complete ] || exit 0\nfind . -mindepth 1 -delete\n${script}\ntouch complete`
  await run(folder, 'flock', '.', 'bash', '-euc', once, name, ...args)
  return folder
}
