// Bundles the contract into bin/, and the page's script into public/. Nodes get these two folders.
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'

/** Packages with compiled parts or files of their own cannot be bundled. Those that are installed are copied instead. */
const COPIED = ['better-sqlite3']
/** These serve only a package's installation. */
const LEFT_OUT = /(^|\/)(prebuild-install|obj|obj\.target|\.deps)$|\.(c|cpp|h|hpp|a|mk|gypi?)$|\/Makefile$/

process.chdir(import.meta.dirname)
const readPackage = (folder) => JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'))

function install(...more) {
  // With the headers that came with Node.js, a package compiles although nodejs.org is out of reach.
  const prefix = resolve(process.execPath, '../..')
  const headers = existsSync(`${prefix}/include/node/node.h`) ? { npm_config_nodedir: prefix } : {}
  const options = { stdio: 'inherit', env: { ...headers, ...process.env } }
  const { status, error } = spawnSync('npm', ['install', '--include=dev', '--no-audit', '--no-fund', ...more], options)
  if (status === 0) return
  console.error(`npm install failed: ${error?.message ?? 'see its words above'}`)
  process.exit(1)
}

if (!existsSync('vendor/hp-p2p')) {
  console.error('vendor/hp-p2p is missing: run `hp-p2p init . --libraries`')
  process.exit(1)
}
const { dependencies, devDependencies } = readPackage('.')
if (!Object.keys({ ...dependencies, ...devDependencies }).every((name) => existsSync(`node_modules/${name}`))) {
  install()
}
// Node.js has SQLite from version 22.15 on. Before that, `ledger.db` needs a package.
const [major, minor] = process.versions.node.split('.').map(Number)
if ((major < 22 || (major === 22 && minor < 15)) && !existsSync('node_modules/better-sqlite3')) {
  console.error('Installing better-sqlite3. If npm has to compile it, that takes a few minutes, without any output.')
  install('--no-save', 'better-sqlite3@12.11.1')
}

rmSync('bin', { recursive: true, force: true })
const names = new Set(COPIED)
for (const name of names) {
  const folder = `node_modules/${name}`
  if (LEFT_OUT.test(name) || !existsSync(folder)) continue
  cpSync(folder, `bin/${folder}`, { recursive: true, dereference: true, filter: (path) => !LEFT_OUT.test(path) })
  for (const needed of Object.keys(readPackage(folder).dependencies ?? {})) names.add(needed)
}

const { build } = await import('esbuild')
await build({
  entryPoints: ['src/contract/main.ts'],
  outfile: 'bin/contract.mjs',
  bundle: true,
  external: COPIED,
  platform: 'node',
  format: 'esm',
  target: 'node20',
  // Stack traces then name the lines of src/, and a debugger shows them as they were deployed.
  sourcemap: true,
  // Bundled CommonJS packages need a `require` for the modules of Node.js.
  banner: {
    js: "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);"
  }
}).catch(() => process.exit(1))
await build({
  entryPoints: ['src/page/main.tsx'],
  outfile: 'public/app.js',
  bundle: true,
  format: 'esm',
  target: 'es2022',
  minify: true
}).catch(() => process.exit(1))
