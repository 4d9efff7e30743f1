/** Starts etcd, an API server and the controllers of Kubernetes in the engine's namespace. There is no scheduler. */
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { waitUntil } from '../../helpers/wait.js'
import type { Engine } from './engine.js'
import { LONG } from './network.js'

/** An address on the namespace's loopback, to which the containers' default route leads. */
export const API = { host: '10.96.0.1', port: 6443 }

export async function startControlPlane(engine: Engine): Promise<void> {
  const at = (name: string) => join(engine.folder, name)
  const [key, certificate, token] = [at('api.key'), at('api.crt'), randomBytes(16).toString('hex')]
  const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=kubernetes', '-days', '1']
  await engine.run(
    'openssl',
    ...request,
    '-addext',
    `subjectAltName=IP:${API.host}`,
    '-keyout',
    key,
    '-out',
    certificate
  )
  await writeFile(at('tokens.csv'), `${token},admin,admin,system:masters\n`)
  const cluster = { server: `https://${API.host}:${API.port}`, 'certificate-authority': certificate }
  const config = {
    clusters: [{ name: 'test', cluster }],
    users: [{ name: 'admin', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin', namespace: 'hp-p2p' } }],
    'current-context': 'test'
  }
  await writeFile(at('admin.json'), JSON.stringify({ apiVersion: 'v1', kind: 'Config', ...config }))
  const curl = [`url ${cluster.server}/api/v1/pods`, `cacert ${certificate}`, `oauth2-bearer ${token}`, 'fail']
  await writeFile(at('pods.curl'), curl.join('\n'))
  await engine.run('ip', 'address', 'add', `${API.host}/32`, 'dev', 'lo')
  engine.serve('etcd', '--data-dir', at('etcd'), '--unsafe-no-fsync')
  engine.serve(
    'kube-apiserver',
    '--etcd-servers=http://127.0.0.1:2379',
    `--bind-address=${API.host}`,
    `--advertise-address=${API.host}`,
    `--secure-port=${API.port}`,
    `--tls-cert-file=${certificate}`,
    `--tls-private-key-file=${key}`,
    `--token-auth-file=${at('tokens.csv')}`,
    '--authorization-mode=RBAC',
    '--service-account-issuer=https://kubernetes.default.svc',
    `--service-account-key-file=${certificate}`,
    `--service-account-signing-key-file=${key}`,
    '--service-cluster-ip-range=10.97.0.0/24'
  )
  const isReady = async () => (await engine.attempt(['kubectl', 'get', '--raw', '/readyz'])).code === 0
  await waitUntil('the API server', isReady, LONG)
  engine.serve(
    'kube-controller-manager',
    `--kubeconfig=${at('admin.json')}`,
    `--root-ca-file=${certificate}`,
    '--controllers=statefulset,disruption,root-ca-cert-publisher,serviceaccount',
    '--leader-elect=false',
    '--secure-port=0'
  )
}
