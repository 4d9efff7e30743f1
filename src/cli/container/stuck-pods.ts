/**
 * Lets a corrected `kubectl apply` reach all pods of a network that has not started yet.
 *
 * A StatefulSet replaces its last pod first, and waits until that one is ready. No validator gets ready alone, so the
 * others would keep the broken manifest for ever. A pod that waits for its network therefore deletes the outdated
 * pods in which no node runs. Their volumes and keys stay, and the StatefulSet recreates them.
 */
import * as v from 'valibot'
import { callFromPod, type KubernetesApi } from './kubernetes.ts'

const STATEFUL_SET = v.object({
  metadata: v.object({ generation: v.number() }),
  spec: v.object({
    updateStrategy: v.object({
      type: v.string(),
      rollingUpdate: v.optional(v.object({ partition: v.optional(v.number()) }))
    })
  }),
  status: v.object({ observedGeneration: v.optional(v.number()), updateRevision: v.optional(v.string()) })
})
const CONTAINER = v.object({ name: v.string(), state: v.optional(v.object({ running: v.optional(v.unknown()) })) })
const POD = v.object({
  metadata: v.object({
    uid: v.string(),
    resourceVersion: v.string(),
    deletionTimestamp: v.optional(v.string()),
    labels: v.object({ 'controller-revision-hash': v.string() })
  }),
  status: v.object({ containerStatuses: v.optional(v.array(CONTAINER), []) })
})

/** Returns the names of the pods that it has deleted. `self` comes last, because that ends this process. */
export async function replaceStuckPods(self: string, pods: string[], api = callFromPod): Promise<string[]> {
  const call = async (...request: Parameters<KubernetesApi>): Promise<unknown> => {
    const { status, body } = await api(...request)
    // The object is gone, or has changed since it was read.
    if (status === 404 || status === 409) return null
    if (status >= 300) throw new Error(`${request[0]} ${request[1]} returned status ${status}`)
    return body
  }
  const set = v.parse(v.nullable(STATEFUL_SET), await call('GET', `statefulsets/${self.replace(/-\d+$/, '')}`))
  if (set === null || set.status.observedGeneration !== set.metadata.generation) return []
  const { type, rollingUpdate } = set.spec.updateStrategy
  // With these, the operator holds the update back on purpose.
  if (type !== 'RollingUpdate' || (rollingUpdate?.partition ?? 0) > 0) return []
  const deleted: string[] = []
  for (const name of [...pods.filter((each) => each !== self), self]) {
    const pod = v.parse(v.nullable(POD), await call('GET', `pods/${name}`))
    if (pod === null) continue
    const { uid, resourceVersion, deletionTimestamp, labels } = pod.metadata
    const runsNode = pod.status.containerStatuses.some((each) => each.name === 'node' && each.state?.running)
    if (runsNode || deletionTimestamp || labels['controller-revision-hash'] === set.status.updateRevision) continue
    if ((await call('DELETE', `pods/${name}`, { preconditions: { uid, resourceVersion } })) !== null) deleted.push(name)
  }
  return deleted
}
