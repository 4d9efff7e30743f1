/**
 * Builds the image from the repository's Containerfile with buildah. Tests reach no registry of images, so the base is
 * Debian from debootstrap, with what the official image of Node.js adds: Node.js, npm and the user `node`.
 * The layers stay in /var/cache/hp-p2p-tests, so a later run repeats only what has changed.
 */
import { existsSync, realpathSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { bootstrap } from '../../helpers/machines.js'
import { run } from '../../helpers/pack.js'

export const REPOSITORY = resolve(import.meta.dirname, '../../..')
export const CACHE = '/var/cache/hp-p2p-tests/containers'
export const IMAGE = 'localhost/hp-p2p'
const BASE = `localhost/hp-p2p-base:${process.version}`
const CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt'

const STORE = ['--root', `${CACHE}/images`, '--runroot', `${CACHE}/run`, '--storage-driver', 'overlay']
const buildah = async (...words: string[]) => (await run(REPOSITORY, 'buildah', ...STORE, ...words)).trim()

async function makeBase(): Promise<void> {
  if (await buildah('images', '--quiet', BASE).catch(() => '')) return
  const draft = await buildah('from', 'scratch')
  const root = await buildah('mount', draft)
  const npm = join(dirname(realpathSync(process.execPath)), '../lib/node_modules/npm')
  await run('/', 'cp', '-a', `${await bootstrap()}/.`, root)
  await run('/', 'cp', process.execPath, join(root, 'usr/local/bin/node'))
  await run('/', 'cp', '-aL', npm, join(root, 'usr/local/lib/npm'))
  await run('/', 'ln', '-s', '../lib/npm/bin/npm-cli.js', join(root, 'usr/local/bin/npm'))
  await run('/', 'chroot', root, 'useradd', '--uid', '1000', '--create-home', 'node')
  // npm must trust the same registry as this machine does.
  if (existsSync(CERTIFICATES)) await run('/', 'cp', CERTIFICATES, join(root, 'etc/host-certificates.crt'))
  const path = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
  await buildah('config', '--env', path, '--env', 'npm_config_cafile=/etc/host-certificates.crt', draft)
  await buildah('commit', '--rm', '--format', 'docker', draft, BASE)
}

export async function buildImage(): Promise<void> {
  await makeBase()
  const how = ['--isolation', 'chroot', '--format', 'docker', '--layers', '--build-arg', `BASE=${BASE}`]
  await buildah('bud', ...how, '-f', 'cfg/container/Containerfile', '-t', IMAGE, '.')
}

export async function tagImage(...names: string[]): Promise<void> {
  await buildah('tag', IMAGE, ...names)
}

/** Builds an image on top of hp-p2p's, with `folder` as its context. */
export async function buildOnImage(name: string, folder: string, containerfile: string): Promise<void> {
  await buildah('bud', '--isolation', 'chroot', '--format', 'docker', '-f', containerfile, '-t', name, folder)
}
