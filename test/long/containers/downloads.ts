/** What the container tests fetch from package registries. It stays in a cache, and nothing is installed on the machine. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { cached } from '../../helpers/cached-folder.ts'
import { fetchNodeTree } from '../../helpers/node-tree.ts'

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
    sed -i --follow-symlinks '1c #!/usr/local/bin/python3.15' root/usr/local/bin/pip*
    tar -C root -cf python.tar .
    rm -rf root`
  return join(await cached('containers/python', script), 'python.tar')
}

/**
 * Returns a tar file that stands in for the official image of Node.js, on the Debian that the Containerfile names.
 * That builds on it without a network, because it has Debian's packages in a local repository, and npm's in their cache.
 */
export async function fetchBaseImage(): Promise<string> {
  const recipe = readFileSync(join(PACKAGE_DIR, 'cfg/container/Containerfile'), 'utf8')
  const suite = /^ARG BASE=.*:\d+-(\w+)-slim$/m.exec(recipe)![1]
  const packages = /apt-get install -y (.*?)\$\{PACKAGES\}/s.exec(recipe)![1]
  const script = `debootstrap --variant=minbase --include=libatomic1 ${suite} root
    chroot root bash -ec 'apt-get clean; apt-get update; useradd --uid 1000 --create-home node
      apt-get install -dy ${packages}
      mkdir /debs; mv /var/cache/apt/archives/*.deb /debs; rm -rf /var/lib/apt/lists/* /usr/share/{doc,locale,man}/*
      echo "deb [trusted=yes] file:/debs ./" >/etc/apt/sources.list'
    (cd root/debs; dpkg-scanpackages . >Packages)
    cp -a ${await fetchNodeTree()}/. root
    mkdir work
    cp "$1"/{package.json,package-lock.json,.npmrc} work
    (cd work; npm ci --ignore-scripts --cache ../root/root/.npm)
    tar -C root -cf base.tar .
    rm -rf root work`
  const lock = readFileSync(join(PACKAGE_DIR, 'package-lock.json'), 'utf8')
  return join(await cached('containers/base', script, lock, [PACKAGE_DIR]), 'base.tar')
}
