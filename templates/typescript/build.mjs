// Fills bin/, which nodes get: the contract and the packages that it imports become one file.
// If the project has a config for Vite, this also builds the page.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'

/** Packages with compiled parts or files of their own cannot be bundled. Those that are installed are copied instead. */
const COPIED = ['better-sqlite3']
/** These serve only a package's installation. */
const LEFT_OUT = /(^|\/)(prebuild-install|obj|obj\.target|\.deps)$|\.(c|cpp|h|hpp|a|mk|gypi?)$|\/Makefile$/

process.chdir(import.meta.dirname)
const readPackage = (folder) => JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'))

const { dependencies, devDependencies } = readPackage('.')
if (!Object.keys({ ...dependencies, ...devDependencies }).every((name) => existsSync(`node_modules/${name}`))) {
  execFileSync('npm', ['install', '--include=dev', '--no-audit', '--no-fund'], { stdio: 'inherit' })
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
  entryPoints: ['src/contract.ts'],
  outfile: 'bin/contract.mjs',
  bundle: true,
  external: COPIED,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  // Stack traces then name the lines of src/, and a debugger shows them as they were deployed.
  sourcemap: true,
  // Bundled CommonJS packages need a `require` for the modules of Node.js.
  banner: {
    js: "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);"
  }
}).catch(() => process.exit(1))

// The page is part of the program, so a deploy must never carry an old build of it.
if (readdirSync('.').some((name) => /^vite\.config\.[cm]?[jt]s$/.test(name))) {
  await (await import('vite')).build({ logLevel: 'warn' })
}
