// Bundles the contract and its packages into bin/, which nodes get.
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync } from 'node:fs'

process.chdir(import.meta.dirname)
if (!existsSync('vendor/hp-p2p')) {
  console.error('vendor/hp-p2p is missing: run `hp-p2p init . --libraries`')
  process.exit(1)
}
const { dependencies, devDependencies } = JSON.parse(readFileSync('package.json', 'utf8'))
if (!Object.keys({ ...dependencies, ...devDependencies }).every((name) => existsSync(`node_modules/${name}`))) {
  execFileSync('npm', ['install', '--include=dev', '--no-audit', '--no-fund'], { stdio: 'inherit' })
}

rmSync('bin', { recursive: true, force: true })
const { build } = await import('esbuild')
await build({
  entryPoints: ['src/contract.ts'],
  outfile: 'bin/contract.mjs',
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  // Bundled CommonJS packages need a `require` for the modules of Node.js.
  banner: {
    js: "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);"
  }
}).catch(() => process.exit(1))
