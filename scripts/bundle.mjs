// Bundles the program and its libraries into dist/program/main.cjs. Loading a thousand modules would take most of a
// node's start, and V8's code for a single script can be cached (src/cli/start/compiled.cts).
// Packages with machine code, and packages that most nodes never load, stay outside.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { PLUGINS } from './bundle-plugins.mjs'

const OUT = 'dist/program'
const OUTSIDE = ['@napi-rs/blake-hash', 'koffi', '@libp2p/webrtc', 'prom-client']

rmSync(OUT, { recursive: true, force: true })
const { metafile } = await build({
  entryPoints: ['src/cli/main.ts'],
  outfile: `${OUT}/main.cjs`,
  bundle: true,
  format: 'cjs',
  platform: 'node',
  target: 'node20',
  // Some of what stays outside are ES modules, which `require` of older Nodes does not take.
  supported: { 'dynamic-import': true },
  external: OUTSIDE,
  plugins: PLUGINS,
  define: { 'import.meta.url': 'MODULE_URL' },
  // A function, as Node makes of each module itself: src/cli/start/compiled.cts calls it.
  banner: {
    js: "(function (exports, require, module, __filename, __dirname) { const MODULE_URL = require('node:url').pathToFileURL(__filename).href;"
  },
  footer: { js: '})' },
  // One byte for each character in memory, too.
  charset: 'ascii',
  // Each process holds the source in memory. The names stay, for stack traces.
  minifyWhitespace: true,
  minifySyntax: true,
  lineLimit: 200,
  legalComments: 'none',
  metafile: true,
  logLevel: 'warning'
})

// The console's page runs in a browser. The node serves these files as they are.
const page = await build({
  entryPoints: ['index.html', 'icon.svg', 'main.tsx', 'style.css'].map((name) => `src/console/page/${name}`),
  outdir: `${OUT}/console`,
  loader: { '.html': 'copy', '.svg': 'copy' },
  bundle: true,
  minify: true,
  format: 'esm',
  target: 'es2022',
  metafile: true,
  logLevel: 'warning'
})

/** Folder of the package that a file of node_modules belongs to. */
const packageOf = (path) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0]

/** The licences of the packages that a bundle contains. */
function licencesOf({ inputs }) {
  const packages = new Set(Object.keys(inputs).flatMap((path) => packageOf(path) ?? []))
  const notices = [...packages].sort().map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
    const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
    const texts = files.map((file) => readFileSync(join(folder, file), 'utf8').trim())
    return [`${name} ${version} (${license})`, ...texts].join('\n\n')
  })
  return `${notices.join(`\n\n${'-'.repeat(80)}\n\n`)}\n`
}
writeFileSync(join(OUT, 'LICENSES.txt'), licencesOf({ inputs: { ...metafile.inputs, ...page.metafile.inputs } }))

// A page imports the client library as this one file, and thus needs no bundler.
const client = await build({
  entryPoints: ['src/client/index.ts'],
  bundle: true,
  format: 'esm',
  target: 'es2022',
  minify: true,
  legalComments: 'none',
  metafile: true,
  write: false
})
const heading = `/*! The hp-p2p client library (MIT). It contains:\n\n${licencesOf(client.metafile)}*/\n`
writeFileSync(join(OUT, 'hp-client.js'), heading + client.outputFiles[0].text)
