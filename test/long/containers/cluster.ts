/** Kubernetes on one machine: the control plane, a kubelet with containerd, kube-proxy, CoreDNS, and folders as volumes. */
import { hash, randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ADDRESS, type Lab } from './lab.ts'

const PODS = '10.244.0.0/24'
const SERVICES = '10.96.0.0/24'
const CONFIG = '--kubeconfig=.kube/config'
const VOLUMES = 20

const write = (lab: Lab, name: string, content: string | object) =>
  writeFile(join(lab.folder, name), typeof content === 'string' ? content : JSON.stringify(content))

export const importImages = (lab: Lab, file: string) => lab.shell(`ctr -n k8s.io images import --local ${file}`)

async function startControlPlane(lab: Lab): Promise<void> {
  const token = randomBytes(16).toString('hex')
  await lab.shell(`
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=lab -addext subjectAltName=IP:${ADDRESS},IP:10.96.0.1 -keyout api.key -out api.crt
    echo ${token},admin,admin,system:masters >tokens.csv
    kubectl config set-cluster lab --server=https://${ADDRESS}:6443 --certificate-authority=api.crt --embed-certs
    kubectl config set-credentials admin --token=${token}
    kubectl config set-context lab --cluster=lab --user=admin --namespace=hp-p2p
    kubectl config use-context lab`)
  await lab.serve('etcd', '--data-dir=etcd', '--unsafe-no-fsync')
  await lab.serve(
    'kube-apiserver',
    '--etcd-servers=http://127.0.0.1:2379',
    `--bind-address=${ADDRESS}`,
    `--advertise-address=${ADDRESS}`,
    '--tls-cert-file=api.crt',
    '--tls-private-key-file=api.key',
    '--token-auth-file=tokens.csv',
    '--authorization-mode=RBAC',
    '--service-account-issuer=https://kubernetes.default.svc',
    '--service-account-key-file=api.crt',
    '--service-account-signing-key-file=api.key',
    `--service-cluster-ip-range=${SERVICES}`,
    '--kubelet-preferred-address-types=Hostname'
  )
  await lab.retry('kubectl get --raw /readyz')
  const alone = [CONFIG, '--leader-elect=false', '--secure-port=0']
  await lab.serve(
    'kube-controller-manager',
    ...alone,
    '--root-ca-file=api.crt',
    '--flex-volume-plugin-dir=/var/lib/plugins'
  )
  await lab.serve('kube-scheduler', ...alone)
}

async function startRuntime(lab: Lab): Promise<void> {
  const ipam = { type: 'host-local', subnet: PODS }
  const plugins = [{ type: 'bridge', bridge: 'cni0', isDefaultGateway: true, hairpinMode: true, ipam }]
  await lab.shell('mkdir cni')
  await write(lab, 'cni/pods.conflist', { cniVersion: '1.0.0', name: 'pods', plugins })
  const settings = `version = 3
    disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.nri.v1.nri"]
    [plugins."io.containerd.cri.v1.images".pinned_images]
    sandbox = "localhost/pause:1"
    [plugins."io.containerd.cri.v1.runtime"]
    restrict_oom_score_adj = true
    cni.bin_dirs = ["${lab.tools}/conda/lib/cni"]
    cni.conf_dir = "${lab.folder}/cni"`
  await write(lab, 'containerd.toml', settings)
  await lab.serve('containerd', '--config=containerd.toml')

  // The image whose process holds each pod's namespaces.
  await lab.shell(
    `echo 'int pause(void); int main(void) { return pause(); }' | cc -static -xc - -o pause; tar -cf layer.tar pause`
  )
  await write(lab, 'config.json', {
    architecture: 'amd64',
    os: 'linux',
    config: { User: '65535:65535', Entrypoint: ['/pause'] },
    rootfs: { type: 'layers', diff_ids: [`sha256:${hash('sha256', await readFile(join(lab.folder, 'layer.tar')))}`] }
  })
  await write(lab, 'manifest.json', [{ Config: 'config.json', RepoTags: ['localhost/pause:1'], Layers: ['layer.tar'] }])
  await lab.shell('tar -cf pause.tar layer.tar config.json manifest.json')
  await lab.retry('ctr version')
  await importImages(lab, 'pause.tar')
}

async function startKubelet(lab: Lab): Promise<void> {
  await write(lab, 'kubelet.json', {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    address: '127.0.0.1',
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
    clusterDNS: [ADDRESS],
    clusterDomain: 'cluster.local',
    resolvConf: '',
    failCgroupV1: false,
    // The defaults of these two need CAP_SYS_RESOURCE.
    oomScoreAdj: 0,
    maxOpenFiles: Number(await lab.shell('ulimit -Hn')),
    protectKernelDefaults: true,
    volumePluginDir: '/var/lib/plugins',
    imageGCHighThresholdPercent: 100,
    evictionHard: { 'memory.available': '100Mi' }
  })
  // The kubelet insists on these values. It reads them from files, so that the real machine keeps its own.
  const expected = {
    'vm/overcommit_memory': 1,
    'vm/panic_on_oom': 0,
    'kernel/panic': 10,
    'kernel/panic_on_oops': 1,
    'kernel/keys/root_maxkeys': 1_000_000,
    'kernel/keys/root_maxbytes': 25_000_000
  }
  for (const [name, value] of Object.entries(expected))
    await lab.shell(`file=$(mktemp -p /run); echo ${value} >$file; mount --bind $file /proc/sys/${name}`)
  await lab.serve('kubelet', CONFIG, '--config=kubelet.json', `--node-ip=${ADDRESS}`)
}

async function startServices(lab: Lab): Promise<void> {
  const zones = `cluster.local:53 {
      bind ${ADDRESS}
      kubernetes cluster.local {
        kubeconfig .kube/config
        ttl 30
      }
      cache 30
    }
    .:53 {
      bind ${ADDRESS}
      template ANY ANY {
        rcode NXDOMAIN
      }
    }`
  await write(lab, 'Corefile', zones)
  await lab.serve('coredns', '-conf', 'Corefile')
  await lab.shell(`ip route add ${SERVICES} dev lab0; echo 1 >/proc/sys/net/ipv4/ip_forward`)
  await lab.serve(
    'kube-proxy',
    CONFIG,
    '--proxy-mode=nftables',
    `--cluster-cidr=${PODS}`,
    '--conntrack-max-per-core=0',
    '--oom-score-adj=0'
  )
}

/** The kubelet applies `fsGroup` to a volume of the type `local`, as to a cloud's disk. */
async function addVolumes(lab: Lab): Promise<void> {
  const anyMachine = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] }
  const items = Array.from({ length: VOLUMES }, (_, index) => ({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: `v${index}` },
    spec: {
      capacity: { storage: '20Gi' },
      accessModes: ['ReadWriteOnce'],
      local: { path: join(lab.folder, `volumes/v${index}`) },
      nodeAffinity: { required: { nodeSelectorTerms: [anyMachine] } }
    }
  }))
  await write(lab, 'volumes.json', { apiVersion: 'v1', kind: 'List', items })
  await lab.run('mkdir', '-p', ...items.map(({ spec }) => spec.local.path))
  await lab.shell('kubectl create -f volumes.json')
}

export const pathOfClaim = async (lab: Lab, claim: string): Promise<string> =>
  join(lab.folder, 'volumes', await lab.run('kubectl', 'get', 'pvc', claim, '-o', 'jsonpath={.spec.volumeName}'))

export async function startCluster(lab: Lab): Promise<void> {
  for (const step of [startRuntime, startControlPlane, startKubelet, startServices, addVolumes]) await step(lab)
  await lab.retry('kubectl wait --for=condition=Ready node/lab')
}
