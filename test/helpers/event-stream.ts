/** Reads `/v1/events` as a program without a library does. */
import type { ContractEvent } from '../../src/client/index.ts'

/** Returns the events after the cursor, up to the node's newest result. */
export async function readEventStream(userUrl: string, query: string, token?: string): Promise<ContractEvent[]> {
  const headers: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const response = await fetch(`${userUrl.replace('ws', 'http')}/v1/events?${query}`, { headers })
  if (!response.ok || response.body === null) throw new Error(`${response.status} ${await response.text()}`)
  let text = ''
  for await (const part of response.body.pipeThrough(new TextDecoderStream())) {
    text += part
    if (/"type":"progress","isLive":true/.test(text)) break
  }
  return [...text.matchAll(/^data: (\{"type":"event".*)$/gm)].map(([, json]) => JSON.parse(json as string))
}
