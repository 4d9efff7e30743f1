import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

type Library = typeof import('../../dist/client/node.js')
export type Client = Awaited<ReturnType<Library['HotPocketClient']['connect']>>

export const START_MS = 120_000

/** Connects a signing client of the built copy in `packageDir` to a node that is still starting. */
export async function connectOnceStarted(packageDir: string, url: string, signal: AbortSignal): Promise<Client> {
  const { HotPocketClient }: Library = await import(pathToFileURL(join(packageDir, 'dist/client/node.js')).href)
  for (const endMs = performance.now() + START_MS; ; await delay(250, undefined, { signal })) {
    try {
      return await HotPocketClient.connect(url, { reconnect: false, sign: true })
    } catch (error) {
      if (performance.now() > endMs) throw error
    }
  }
}
