/**
 * Stands in for the kubelet: runs the API server's pods with Podman, as their specs say, and reports their readiness.
 * It knows only what the manifests use. It gives no user namespace to `hostUsers: false`, sets no limits, and asks a
 * pod's probes only until that pod is ready.
 */
import { chmod, chown, mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { API } from './control-plane.js'
import type { Engine } from './engine.js'
import { IMAGE } from './image.js'

export const NETWORK = 'pods'
const POLL_MS = 2000
const PROBE_MS = 6000

interface Probe {
  exec?: { command: string[] }
  httpGet?: { path: string; port: string }
}

interface Container {
  name: string
  image: string
  args: string[]
  env?: { name: string; value: string }[]
  envFrom?: { configMapRef?: { name: string }; secretRef?: { name: string } }[]
  ports?: { name: string; containerPort: number }[]
  volumeMounts: { name: string; mountPath: string; readOnly?: boolean }[]
  securityContext: {
    allowPrivilegeEscalation?: boolean
    readOnlyRootFilesystem?: boolean
    procMount?: string
    seccompProfile?: { type: string }
    capabilities?: { drop: string[] }
  }
  startupProbe?: Probe
  livenessProbe?: Probe
  readinessProbe?: Probe
}

interface Volume {
  name: string
  persistentVolumeClaim?: { claimName: string }
  secret?: { secretName: string }
  projected?: { sources: { serviceAccountToken?: { path: string }; configMap?: { name: string } }[] }
}

interface Pod {
  metadata: { name: string; namespace: string; uid: string }
  spec: {
    hostname: string
    subdomain: string
    serviceAccountName: string
    terminationGracePeriodSeconds: number
    securityContext: { runAsUser: number; runAsGroup: number; fsGroup: number }
    initContainers: Container[]
    containers: Container[]
    volumes: Volume[]
  }
}

export const containerOf = (namespace: string, pod: string, name: string): string => `${namespace}.${pod}.${name}`
const nameIn = ({ metadata }: Pod, name: string) => containerOf(metadata.namespace, metadata.name, name)

export class Kubelet {
  /** Pods whose data volume is emptied before their next start, as NAMESPACE/NAME. */
  readonly toEmpty = new Set<string>()
  readonly #engine: Engine
  /** The newest pod of each name, and the end of the work for it. */
  readonly #pods = new Map<string, { uid: string; done: Promise<void> }>()
  #isStopped = false
  #watching: Promise<void> = Promise.resolve()

  constructor(engine: Engine) {
    this.#engine = engine
  }

  async start(): Promise<void> {
    await this.#engine.run('podman', 'network', 'create', NETWORK)
    this.#watching = this.#watch()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#watching
    await Promise.all([...this.#pods.values()].map(({ done }) => done))
  }

  async #watch(): Promise<void> {
    for (; !this.#isStopped; await delay(POLL_MS)) {
      // curl starts many times faster than kubectl.
      const { items } = JSON.parse(await this.#engine.run('curl', '--config', join(this.#engine.folder, 'pods.curl')))
      for (const pod of items as Pod[]) {
        const { namespace, name, uid } = pod.metadata
        const id = `${namespace}/${name}`
        const earlier = this.#pods.get(id)
        if (earlier?.uid === uid) continue
        const isWanted = () => !this.#isStopped && this.#pods.get(id)?.uid === uid
        const done = (earlier?.done ?? Promise.resolve())
          .then(() => this.#run(pod, isWanted))
          .catch((error: unknown) => console.error(`${id}:`, error))
        this.#pods.set(id, { uid, done })
      }
    }
  }

  async #data({ metadata }: Pod, kind: 'configmap' | 'secret', name: string): Promise<Record<string, string>> {
    const words = ['-n', metadata.namespace, 'get', kind, name, '--ignore-not-found', '-o', 'jsonpath={.data}']
    const data: Record<string, string> = JSON.parse((await this.#engine.run('kubectl', ...words)) || '{}')
    const decode = (value: string) => (kind === 'secret' ? Buffer.from(value, 'base64').toString() : value)
    return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, decode(value)]))
  }

  pathOfClaim = (namespace: string, claim: string): string => join(this.#engine.folder, 'volumes', namespace, claim)

  async #mount(pod: Pod, { name, persistentVolumeClaim: claim, secret, projected }: Volume): Promise<string> {
    const { namespace, uid } = pod.metadata
    const path = this.pathOfClaim(namespace, claim?.claimName ?? `${uid}-${name}`)
    await mkdir(path, { recursive: true })
    await chown(path, 0, pod.spec.securityContext.fsGroup)
    await chmod(path, 0o2775)
    if (name === 'data' && this.toEmpty.delete(`${namespace}/${pod.metadata.name}`))
      for (const each of await readdir(path)) await rm(join(path, each), { recursive: true })
    const files = secret === undefined ? {} : await this.#data(pod, 'secret', secret.secretName)
    for (const { serviceAccountToken: token, configMap } of projected?.sources ?? []) {
      const account = pod.spec.serviceAccountName
      if (token) files[token.path] = await this.#engine.run('kubectl', '-n', namespace, 'create', 'token', account)
      else Object.assign(files, configMap ? await this.#data(pod, 'configmap', configMap.name) : { namespace })
    }
    for (const [file, content] of Object.entries(files)) await writeFile(join(path, file), content)
    return path
  }

  async #startContainer(pod: Pod, container: Container, paths: Map<string, string>): Promise<void> {
    const env: Record<string, unknown> = { KUBERNETES_SERVICE_HOST: API.host, KUBERNETES_SERVICE_PORT: API.port }
    for (const { configMapRef, secretRef } of container.envFrom ?? []) {
      if (configMapRef) Object.assign(env, await this.#data(pod, 'configmap', configMapRef.name))
      if (secretRef) Object.assign(env, await this.#data(pod, 'secret', secretRef.name))
    }
    for (const { name, value } of container.env ?? []) env[name] = value
    const security = container.securityContext
    const { runAsUser, runAsGroup } = pod.spec.securityContext
    const options = [
      `--name=${nameIn(pod, container.name)}`,
      `--network=container:${nameIn(pod, 'pause')}`,
      `--hostname=${pod.spec.hostname}`,
      `--user=${runAsUser}:${runAsGroup}`,
      ...(security.readOnlyRootFilesystem ? ['--read-only', '--read-only-tmpfs=false'] : []),
      ...(security.allowPrivilegeEscalation === false ? ['--security-opt=no-new-privileges'] : []),
      ...(security.procMount === 'Unmasked' ? ['--security-opt=unmask=/proc/*'] : []),
      ...(security.seccompProfile?.type === 'Unconfined' ? ['--security-opt=seccomp=unconfined'] : []),
      ...(security.capabilities?.drop ?? []).map((each) => `--cap-drop=${each}`),
      ...Object.entries(env).map(([name, value]) => `--env=${name}=${value}`),
      ...container.volumeMounts.map(
        ({ name, mountPath, readOnly }) => `--volume=${paths.get(name)}:${mountPath}${readOnly ? ':ro' : ''}`
      )
    ]
    await this.#engine.run(...this.#engine.podmanRun, '--detach', ...options, container.image, ...container.args)
  }

  #inspect = (container: string, format: string) => this.#engine.run('podman', 'inspect', '-f', format, container)

  addressOf = (namespace: string, pod: string): Promise<string> =>
    this.#inspect(containerOf(namespace, pod, 'pause'), `{{.NetworkSettings.Networks.${NETWORK}.IPAddress}}`)

  async #passes(pod: Pod, container: Container, probe: Probe | undefined): Promise<boolean> {
    if (probe === undefined) return true
    const port = container.ports?.find(({ name }) => name === probe.httpGet?.port)?.containerPort
    const url = async () => `http://${await this.addressOf(pod.metadata.namespace, pod.metadata.name)}:${port}`
    const words = probe.exec
      ? ['podman', 'exec', nameIn(pod, container.name), ...probe.exec.command]
      : ['curl', '--fail', '--silent', '--max-time', '15', `${await url()}${probe.httpGet?.path}`]
    return (await this.#engine.attempt(words)).code === 0
  }

  async #report({ metadata: { namespace, name, uid } }: Pod, isReady: boolean): Promise<void> {
    const lastTransitionTime = new Date().toISOString()
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime }]
    const patch = JSON.stringify({ metadata: { uid }, status: { phase: 'Running', conditions } })
    await this.#engine.attempt(['kubectl', '-n', namespace, 'patch', 'pod', name, '--subresource=status', '-p', patch])
  }

  async #run(pod: Pod, isWanted: () => boolean): Promise<void> {
    const { spec, metadata } = pod
    const until = async (isSo: () => Promise<boolean>, everyMs = POLL_MS) => {
      while (isWanted() && !(await isSo())) await delay(everyMs)
      return isWanted()
    }
    const domain = `${metadata.namespace}.svc.cluster.local`
    const names = [`--network-alias=${spec.hostname}.${spec.subdomain}.${domain}`, `--dns-search=${domain}`]
    const pause = [`--name=${nameIn(pod, 'pause')}`, `--network=${NETWORK}`, '--image-volume=ignore']
    try {
      await this.#engine.run(...this.#engine.podmanRun, '--detach', ...pause, ...names, IMAGE, 'sleep', 'infinity')
      const paths = new Map<string, string>()
      for (const volume of spec.volumes) paths.set(volume.name, await this.#mount(pod, volume))
      for (const container of spec.initContainers) {
        const name = nameIn(pod, container.name)
        await this.#startContainer(pod, container, paths)
        if (!(await until(async () => (await this.#inspect(name, '{{.State.Status}}')) === 'exited'))) return
        if ((await this.#inspect(name, '{{.State.ExitCode}}')) !== '0') throw new Error(await this.#engine.logs(name))
      }
      for (const container of spec.containers) await this.#startContainer(pod, container, paths)
      await this.#report(pod, false)
      for (const container of spec.containers)
        for (const probe of [container.startupProbe, container.livenessProbe, container.readinessProbe])
          await until(() => this.#passes(pod, container, probe), probe?.exec ? PROBE_MS : POLL_MS)
      if (isWanted()) await this.#report(pod, true)
      await until(async () => false, 200)
    } finally {
      const grace = `--time=${this.#isStopped ? 0 : spec.terminationGracePeriodSeconds}`
      for (const { name } of [...spec.containers, ...spec.initContainers, { name: 'pause' }])
        await this.#engine.attempt(['podman', 'rm', '--force', '--ignore', grace, nameIn(pod, name)])
    }
  }
}
