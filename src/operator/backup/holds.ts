/**
 * A backup cannot know whom the operator has shut out since it was made. So a restore gives no guest and no integration
 * its access back: it holds them until the operator confirms each. governance/join/held-guests.ts enforces the former.
 */
import * as v from 'valibot'
import type { PublicKey } from '../../base/model/index.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { IntegrationStore } from '../../users/integrations/store.ts'

export interface Holds {
  guests: PublicKey[]
  /** By name. */
  integrations: string[]
}

const KEY = v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/))
const GUEST = v.union([
  KEY,
  v.pipe(
    v.object({ key: KEY }),
    v.transform(({ key }) => key)
  )
])
const GUEST_LIST = v.pipe(v.string(), v.parseJson(), v.array(GUEST))

/** Reads this node's stored list, or another validator's. A damaged one admits nobody. */
export function readGuestKeys(bytes: Buffer): PublicKey[] {
  const list = v.safeParse(GUEST_LIST, bytes.toString())
  return list.success ? list.output : []
}

export async function holdIntegrations(dir: string, notes: string[]): Promise<string[]> {
  const store = await IntegrationStore.open(dir).catch((error: unknown) => {
    if (!(error instanceof NodeError)) throw error
    notes.push(
      'cfg/integrations.json is damaged: repair it before the first start, and renew or remove each integration'
    )
    return null
  })
  await store?.holdAll()
  return store?.list().map(({ name }) => name) ?? []
}
