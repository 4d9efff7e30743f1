import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

/** Starts a thread with a module of this folder and waits for its first message. */
export async function startThread<T>(module: string, data: Record<string, unknown>): Promise<[Worker, T]> {
  const thread = new Worker(new URL(module, import.meta.url), { workerData: data })
  const [first] = (await once(thread, 'message')) as [T]
  return [thread, first]
}
