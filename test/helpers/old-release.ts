import { execFileSync, spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const CACHE = join(ROOT, 'node_modules/.cache/hp-p2p/releases')

/** The only release that must run beside this one. The data of all releases is in test/fixtures/releases. */
export const PREVIOUS_RELEASE = {
  name: 'release 0.13',
  wire: 10,
  format: 6,
  commit: '00f4a00e7b752c920cf1af95fb23acb6c98025a4'
}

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

/** Call this before a file's tests. On a new machine the build takes minutes, which must not count against one of them. */
export function buildPreviousAhead(dir: string): void {
  if (hasCommit(PREVIOUS_RELEASE.commit)) buildRelease(PREVIOUS_RELEASE.commit, dir)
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
  // The script imports one compiled module.
  const options = { entryPoints: ['src/adapters/options.ts'], outdir: 'dist/adapters', bundle: true }
  buildSync({ ...options, absWorkingDir: dir, format: 'esm', platform: 'node' })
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
