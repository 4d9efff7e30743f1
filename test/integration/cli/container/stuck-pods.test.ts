import { expect, it } from 'vitest'
import type { KubernetesApi } from '../../../../src/cli/container/kubernetes.ts'
import { replaceStuckPods } from '../../../../src/cli/container/stuck-pods.ts'

const SET = {
  metadata: { generation: 2 },
  spec: { updateStrategy: { type: 'RollingUpdate', rollingUpdate: { partition: 0 } } },
  status: { observedGeneration: 2, updateRevision: 'new' }
}
const preconditions = { uid: 'u', resourceVersion: '7' }
const pod = (revision: string, state?: object) => ({
  metadata: { ...preconditions, labels: { 'controller-revision-hash': revision } },
  status: state
    ? {
        containerStatuses: [
          { name: 'backups', state: { running: {} } },
          { name: 'node', state }
        ]
      }
    : {}
})
const PODS = {
  'pods/hp-0': pod('old'),
  'pods/hp-1': pod('old', { waiting: { reason: 'CrashLoopBackOff' } }),
  'pods/hp-2': pod('old', { running: {} }),
  'pods/hp-3': pod('new')
}

it.each([
  ['deletes outdated pods without a running node, and itself last', {}, ['hp-1', 'hp-0']],
  ['waits until the controller has seen the change', { metadata: { generation: 3 } }, []],
  ['respects OnDelete', { spec: { updateStrategy: { type: 'OnDelete' } } }, []],
  ['respects a partition', { spec: { updateStrategy: { type: 'RollingUpdate', rollingUpdate: { partition: 3 } } } }, []]
])('a waiting pod %s', async (_, change, expected) => {
  const objects: Record<string, object> = { ...PODS, 'statefulsets/hp': { ...SET, ...change } }
  const deletions: unknown[] = []
  const api: KubernetesApi = async (method, path, body) => {
    if (method === 'DELETE') deletions.push([path, body])
    return { status: path in objects ? 200 : 404, body: objects[path] }
  }
  expect(await replaceStuckPods('hp-0', ['hp-0', 'hp-1', 'hp-2', 'hp-3', 'hp-4'], api)).toEqual(expected)
  expect(deletions).toEqual(expected.map((name) => [`pods/${name}`, { preconditions }]))
})
