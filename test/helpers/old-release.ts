import { execFileSync, spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const CACHE = join(ROOT, 'node_modules/.cache/hp-p2p/releases')

/**
 * The commits of the earlier releases. Release 0.1 (dc49976) needs libraries that are gone, so
 * the last commit of its wire version stands in for it.
 */
export const OLD_RELEASES = [
  { name: 'release 0.1', wire: 2, format: 1, commit: 'e1ad5caa144ad207c66d5debda597e60ce2251b8' },
  { name: 'release 0.2', wire: 5, format: 2, commit: 'b526a7df6444ee4557a9b9ca8b2feffd8e75f4b6' },
  { name: 'release 0.3', wire: 6, format: 3, commit: '070e5fb3f142ead030faaa788ea5856df35f27d9' },
  { name: 'release 0.4', wire: 7, format: 4, commit: '691931059767151e1c90fb3cee9e18d9f9d0d14c' },
  { name: 'release 0.5', wire: 8, format: 5, commit: '8efa9abd16dc16ff7747897c60145d459086da92' },
  { name: 'release 0.6', wire: 9, format: 6, commit: '8d8a89fe157545541fe5ac4976f740cbd14665d9' },
  { name: 'release 0.7', wire: 9, format: 6, commit: 'd4724c876998ac615417fe76dcbf856f3b09f5ec' },
  { name: 'release 0.8', wire: 9, format: 6, commit: '09bd261a71f847f273dede54547ec7ef757731a8' },
  { name: 'release 0.9', wire: 10, format: 6, commit: 'e7d63a2f9a65d5c151d74945a524edac9baa879d' },
  { name: 'release 0.10', wire: 10, format: 6, commit: '2621d276e1320ff5f934a11873fafe74988c8afa' },
  { name: 'release 0.11', wire: 10, format: 6, commit: '5118f68b61e44b01cba70cd3380f6cbf4ab9b7be' },
  { name: 'release 0.12', wire: 10, format: 6, commit: 'de7320a765cabbf63e1319d9aff1ece512042023' }
]

export const PREVIOUS_RELEASE = OLD_RELEASES.at(-1) as (typeof OLD_RELEASES)[number]

export function hasCommit(commit: string): boolean {
  return spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT }).status === 0
}

function extract(commit: string, paths: string[], dir: string): void {
  mkdirSync(dir, { recursive: true })
  const input = execFileSync('git', ['archive', commit, ...paths], { cwd: ROOT, maxBuffer: 64 * 1024 * 1024 })
  execFileSync('tar', ['-x', '--no-same-owner', '-C', dir], { input })
}

function listPackages(lockFile: string): string[] {
  const { packages } = JSON.parse(lockFile) as { packages: Record<string, { version: string; integrity?: string }> }
  return Object.entries(packages).flatMap(([path, { version, integrity }]) =>
    path === '' ? [] : `${path} ${version} ${integrity}`
  )
}

/**
 * Returns a node_modules with the packages of the commit's own lock file. With newer ones, an upgrade test would never
 * connect two versions of libp2p. Today's folder serves as long as it has exactly those versions.
 */
export function installPackages(commit: string): string {
  const locked = execFileSync('git', ['show', `${commit}:package-lock.json`], { cwd: ROOT, encoding: 'utf8' })
  const today = new Set(listPackages(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')))
  if (listPackages(locked).every((entry) => today.has(entry))) return join(ROOT, 'node_modules')

  const installed = cached(`${commit}-packages`, (dir) => {
    extract(commit, ['package.json', 'package-lock.json'], dir)
    const env = { NODE_EXTRA_CA_CERTS: process.env.HP_REGISTRY_CA_CERTS, ...process.env }
    const args = ['ci', '--include=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund']
    execFileSync('npm', args, { cwd: dir, env, stdio: 'pipe' })
  })
  return join(installed, 'node_modules')
}

/** Writes some paths of a commit into `dir`. They get today's libraries, unless `modules` names others. */
export function checkOut(commit: string, paths: string[], dir: string, modules = join(ROOT, 'node_modules')): void {
  extract(commit, paths, dir)
  symlinkSync(modules, join(dir, 'node_modules'))
}

/** Puts a commit into `dir`, bundled with the libraries that it was released with, and returns the path of its program. */
export function buildRelease(commit: string, dir: string): string {
  const paths = ['src', 'scripts', 'package.json', 'package-lock.json', 'tsconfig.json']
  checkOut(commit, paths, dir, installPackages(commit))
  const recipe = hash('sha256', readFileSync(fileURLToPath(import.meta.url))).slice(0, 16)
  const dist = join(dir, 'dist')
  const built = cached(`${commit}-${recipe}`, (copy) => {
    bundle(dir)
    cpSync(dist, copy, { recursive: true })
  })
  cpSync(built, dist, { recursive: true })
  return join(dist, 'cli', 'bin.cjs')
}

/** Returns a folder that `make` has filled once. Test files run side by side, so it gets its name only when it is complete. */
function cached(name: string, make: (dir: string) => void): string {
  const path = join(CACHE, name)
  if (existsSync(path)) return path
  const partial = `${path}.${process.pid}`
  try {
    make(partial)
    renameSync(partial, path)
  } catch (error) {
    rmSync(partial, { recursive: true, force: true })
    if (!existsSync(path)) throw error
  }
  return path
}

function bundle(dir: string): void {
  // The list of licences cannot be made through a linked node_modules, and no test reads it.
  const script = join(dir, 'scripts/bundle.mjs')
  // Nor does any test read the types or the contract library, which need a run of the compiler.
  const needless = /^import '\.\/bundle-contract-library.*$|^pruneTypes\([\s\S]*?\)$/gm
  writeFileSync(script, readFileSync(script, 'utf8').replace('Object.keys(inputs)', '[]').replace(needless, ''))
  // The script of release 0.12 imports one compiled module.
  if (existsSync(join(dir, 'scripts/state-versions.mjs'))) {
    const options = { entryPoints: ['src/adapters/options.ts'], outdir: 'dist/adapters', bundle: true }
    buildSync({ ...options, absWorkingDir: dir, format: 'esm', platform: 'node' })
  }
  execFileSync(process.execPath, [script], { cwd: dir })
  buildSync({
    absWorkingDir: dir,
    entryPoints: ['src/cli/**/*.cts'],
    outdir: 'dist/cli',
    outExtension: { '.js': '.cjs' },
    format: 'cjs',
    platform: 'node'
  })
}
