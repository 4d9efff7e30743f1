/** What the container tests fetch from package registries. It stays in a cache, and nothing is installed on the machine. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { cached } from '../../helpers/cached-folder.ts'
import { bootstrap } from '../../helpers/machines.ts'

/** Debian 12's Docker and containerd are too old. Those of a later Debian run on it. */
export const fetchTools = (): Promise<string> =>
  cached(
    'containers/tools',
    `micromamba create -y -q -p "$PWD/conda" -c conda-forge kubernetes-{server,node,client}=1.34 etcd runc cni-plugins coredns docker-{cli,compose}
    mkdir -p bin apt/lists/partial
    echo 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian forky main' >apt/sources.list
    apt=(apt-get -o Dir::Etc::sourcelist="$PWD/apt/sources.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$PWD/apt/lists" -o Dir::Cache="$PWD/apt")
    "\${apt[@]}" update
    "\${apt[@]}" download docker.io docker-buildx containerd tini-static
    for each in *.deb; do dpkg -x "$each" deb; done
    ln -s "$PWD"/conda/bin/{docker,docker-compose,kube*,etcd,runc,coredns} bin
    ln -sf "$PWD"/deb/usr/{bin/{containerd*,ctr},sbin/docker*,libexec/docker/cli-plugins/*} bin
    ln -sf "$PWD/deb/usr/bin/tini-static" bin/docker-init`
  )

/** Returns a tar file that stands in for the official image of Python, of which the Containerfile takes only /usr/local. */
export async function fetchPythonImage(): Promise<string> {
  const script = `micromamba create -y -q -p "$PWD/root/usr/local" -c conda-forge python=3.15 pip
    tar -C root -cf python.tar .
    rm -rf root`
  return join(await cached('containers/python', script), 'python.tar')
}

/**
 * Returns a tar file that stands in for the official image of Node.js. The Containerfile builds on it without a network,
 * because it has Debian's packages in a local repository, and those of `checkouts` in npm's cache.
 */
export async function fetchBaseImage(checkouts: string[]): Promise<string> {
  const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim()
  const script = `cp -a ${await bootstrap()} root
    chroot root sh -ec 'apt-get clean; apt-get update; useradd --uid 1000 --create-home node
      apt-get install -dy --no-install-recommends bubblewrap ca-certificates rclone restic tini \\
        libffi8 libreadline8 libsqlite3-0 netbase tzdata
      mkdir /debs; mv /var/cache/apt/archives/*.deb /debs; rm -rf /var/lib/apt/lists/* /usr/share/doc/* /usr/share/locale/*
      echo "deb [trusted=yes] file:/debs ./" >/etc/apt/sources.list'
    (cd root/debs; dpkg-scanpackages . >Packages)
    micromamba create -y -q -p "$PWD/node" -c conda-forge nodejs=26
    PATH=$PWD/node/bin:$PATH
    mkdir root/usr/local/node
    cp -a node/{bin,lib} root/usr/local/node
    find root/usr/local/node -name '*.a' -delete
    ln -s ../node/bin/{node,npm,npx} root/usr/local/bin
    export npm_config_cache=$PWD/root/root/.npm
    mkdir work
    for checkout; do (
      cd work
      cp "$checkout"/{package.json,package-lock.json,.npmrc} .
      npm ci --ignore-scripts
      npm install --global --prefix global --ignore-scripts $(jq -r '.dependencies | to_entries[] | .key + "@" + .value' package.json)
    ) done
    printf 'offline=true\\nregistry=%s\\n' '${registry}' >root/root/.npmrc
    tar -C root -cf base.tar .
    rm -rf root work node`
  const locks = checkouts.map((checkout) => readFileSync(join(checkout, 'package-lock.json'), 'utf8'))
  return join(await cached('containers/base', script, locks.join(), checkouts), 'base.tar')
}
