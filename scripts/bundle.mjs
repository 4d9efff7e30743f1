// Bundles the program and its libraries into dist/program/main.cjs. Loading a thousand modules would take most of a
// node's start, and V8's code for a single script can be cached (src/cli/start/compiled.ts).
// The package's exports are bundled into dist/library, so that an install runs the tested versions of all libraries.
// Only the `dependencies` of package.json, and the optional WebRTC, may stay outside.
import { createHash } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { minifySync } from 'rolldown/utils'
import './bundle-contract-library.mjs'
import './join-go-library.mjs'
import './join-python-library.mjs'
import { LIBRARY_PLUGINS, PLUGINS, VERIFIER_PLUGINS } from './bundle-plugins.mjs'
import { billOf, findBundled, licensesOf } from './bundled-packages.mjs'
import { CHECK_NODEJS } from './check-nodejs.mjs'
import { pruneTypes } from './prune-types.mjs'
import { stateVersions } from './state-versions.mjs'

const OUT = 'dist/program'
const LIBRARY = 'dist/library'
const OUTSIDE = ['koffi', '@libp2p/webrtc']

/** CommonJS has no `import.meta`. */
const SET_MODULE_URL = "const MODULE_URL = require('node:url').pathToFileURL(__filename).href;"
const COMMON_JS = { format: 'cjs', define: { 'import.meta.url': 'MODULE_URL' }, banner: { js: SET_MODULE_URL } }

/** That package's main file is a UMD module, whose imports esbuild cannot follow. */
const alias = { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' }

const bundleForNode = (options) =>
  build({ bundle: true, alias, format: 'esm', platform: 'node', target: 'node26', logLevel: 'warning', ...options })

for (const folder of [OUT, LIBRARY]) rmSync(folder, { recursive: true, force: true })
const { metafile } = await bundleForNode({
  ...COMMON_JS,
  entryPoints: ['src/cli/main.ts'],
  outfile: `${OUT}/main.cjs`,
  // The bundle runs as a script of `node:vm`, which has no loader for `import()`.
  supported: { 'dynamic-import': false },
  external: OUTSIDE,
  plugins: PLUGINS,
  // A function, as Node makes of each module itself: src/cli/start/compiled.ts calls it.
  banner: { js: `(function (exports, require, module, __filename, __dirname) { ${SET_MODULE_URL}` },
  footer: { js: '})' },
  // One byte for each character in memory, too.
  charset: 'ascii',
  // Each process holds the source in memory. The names stay, for stack traces.
  minifyWhitespace: true,
  minifySyntax: true,
  lineLimit: 200,
  legalComments: 'none',
  metafile: true
})

// The program is loaded as Latin-1, and esbuild escapes other characters in strings but not in regular expressions.
const garbled = readFileSync(join(OUT, 'main.cjs'), 'utf8').match(/\P{ASCII}.{0,40}/u)
if (garbled !== null) throw new Error(`write this with \\u escapes: ${garbled[0]}`)

await bundleForNode({
  entryPoints: ['src/cli/bin.ts'],
  outfile: 'dist/cli/bin.cjs',
  format: 'cjs',
  target: 'node12.22'
})

const library = await bundleForNode({
  entryPoints: { index: 'src/index.ts', client: 'src/client/node.ts' },
  outdir: LIBRARY,
  external: [...OUTSIDE, 'classic-level', 'pino'],
  plugins: LIBRARY_PLUGINS,
  // Bundled CommonJS modules need a `require` for the modules of Node.js.
  // Users bundle this file again. webpack would try to follow a `createRequire` that it sees, and CommonJS has no URL.
  banner: {
    js: `import nodeModule from 'node:module'
const MODULE_URL = import.meta.url ?? process.execPath, require = Reflect.get(nodeModule, 'createRequire')(MODULE_URL);`
  },
  // A bundle renames classes whose names collide, and errors are known by theirs.
  keepNames: true,
  minifyIdentifiers: true,
  legalComments: 'none',
  metafile: true,
  // Lines and comments stay, because those name each bundled package, and let bundlers leave parts out.
  minifySyntax: true,
  // Then no string spans two lines, so the indentation can go, which is a tenth of these files.
  supported: { 'template-literal': false }
})
for (const file of Object.keys(library.metafile.outputs))
  writeFileSync(file, readFileSync(file, 'utf8').replace(/^ +/gm, ''))
pruneTypes('dist', `${LIBRARY}/types`, [
  'index.d.ts',
  'client/index.d.ts',
  'client/node.d.ts',
  'client/seal.d.ts',
  'client/page/index.d.ts'
])

// Three quarters of sodium-native are builds for systems and runtimes on which no node runs.
const SODIUM = 'node_modules/sodium-native/prebuilds'
for (const system of readdirSync(SODIUM).filter((name) => /^(linux|darwin)-/.test(name))) {
  cpSync(`${SODIUM}/${system}/sodium-native.node`, `${OUT}/sodium/${system}.node`)
}

// The thread that verifies a crowd's signatures loads only this.
await bundleForNode({
  ...COMMON_JS,
  entryPoints: ['src/base/crypto/verifier-main.ts'],
  outfile: `${OUT}/verifier.cjs`,
  plugins: VERIFIER_PLUGINS,
  minify: true
})

// The adapters become one file of each program that uses one. It stays readable, since operators approve it.
await bundleForNode({
  entryPoints: ['src/adapters/main.ts'],
  outfile: `${OUT}/hp-adapter.mjs`,
  banner: {
    js: `// The adapters of hp-p2p, with its contract library (MIT licence). docs/adapters.md is the manual.\n${CHECK_NODEJS}`
  }
})

// A node lends this to the http adapter for its reads (src/contract/run/read-room.ts).
await bundleForNode({
  format: 'cjs',
  entryPoints: ['src/contract/run/close-watch.ts'],
  outfile: `${OUT}/close-watch.cjs`,
  external: OUTSIDE
})

// `check` puts this beside the adapter for its profiling run (src/cli/debug/check/adapters/profile.ts).
await bundleForNode({
  entryPoints: ['src/cli/debug/check/adapters/visitor/visitor.ts'],
  outfile: `${OUT}/hp-visitor.mjs`
})

// An operator's query runs in a process of its own. SQLite looks for its WebAssembly beside the script.
const query = await bundleForNode({
  entryPoints: ['src/operator/query/main.ts'],
  outfile: `${OUT}/query/main.mjs`,
  minifyWhitespace: true,
  lineLimit: 200,
  legalComments: 'none',
  metafile: true
})
cpSync(fileURLToPath(import.meta.resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm')), `${OUT}/query/sqlite3.wasm`)

stateVersions()

rmSync('dist/native', { recursive: true, force: true })
cpSync('src/contract/native/prebuilt', 'dist/native/prebuilt', { recursive: true })

// The console's page runs in a browser. The node serves these files as they are.
const page = await build({
  entryPoints: ['index.html', 'icon.svg', 'main.tsx', 'style.css'].map(
    (name) => `src/operator/web-console/page/${name}`
  ),
  outdir: `${OUT}/console`,
  loader: { '.html': 'copy', '.svg': 'copy' },
  bundle: true,
  minify: true,
  format: 'esm',
  target: 'es2022',
  metafile: true,
  logLevel: 'warning'
})

/**
 * The minifier writes characters in place of their escapes. A NUL makes the review of a deploy take a page's whole script
 * for a binary file, and an HTML parser replaces it in an inline script. Other characters depend on the page's charset.
 */
const toAscii = (code) => code.replace(/[^\n -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)

/** A page imports such a library as one file, and thus needs no bundler. Returns esbuild's metafile. */
async function bundleForBrowsers(entryPoint, file, title) {
  // test/long/client/bundlers.test.ts checks the functions that the client calls against the same browsers.
  const target = ['chrome115', 'firefox115', 'safari16']
  const { metafile, outputFiles } = await build({
    entryPoints: [entryPoint],
    bundle: true,
    format: 'esm',
    target,
    legalComments: 'none',
    metafile: true,
    write: false
  })
  // Every page loads this file, and esbuild's own minifier leaves it larger.
  const { code, errors } = minifySync(file, outputFiles[0].text, { module: true, compress: { target } })
  if (errors.length > 0) throw new Error(`${file} cannot be minified: ${errors[0].message}`)
  const heading = `/*! ${title} (MIT). It contains:\n\n${licensesOf(findBundled(metafile))}*/\n`
  writeFileSync(join(OUT, file), heading + toAscii(code))
  return metafile
}

const client = await bundleForBrowsers('src/client/index.ts', 'hp-client.js', 'The hp-p2p client library')
// Node.js runs this file too.
const sealing = await bundleForBrowsers('src/client/seal.ts', 'hp-seal.js', 'The hp-p2p library for sealing')

// Pages bundle this themselves. It stays readable, since operators review it in a deploy.
await build({ entryPoints: ['src/client/page/index.ts'], outfile: `${LIBRARY}/page.js`, bundle: true, format: 'esm' })

/** The auditor's page is one file. Its policy lets it run its own script and style, and reach nothing. */
async function bundleReceiptPage() {
  const folder = 'src/cli/receipts/page'
  const { metafile, outputFiles } = await build({
    entryPoints: [`${folder}/main.ts`, `${folder}/style.css`],
    outdir: OUT,
    bundle: true,
    target: ['chrome115', 'firefox115', 'safari16'],
    legalComments: 'none',
    metafile: true,
    write: false
  })
  const [code, style] = ['.js', '.css'].map((end) => outputFiles.find(({ path }) => path.endsWith(end)).text)
  // A browser turns each CR LF into LF before it takes the hash.
  const script = `/*! hp-p2p (MIT). It contains:\n\n${licensesOf(findBundled(metafile))}*/\n${code}`.replaceAll(
    '\r',
    ''
  )
  const allow = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`
  const policy = `default-src 'none'; form-action 'none'; base-uri 'none'; script-src ${allow(script)}; style-src ${allow(style)}`
  const html = readFileSync(`${folder}/index.html`, 'utf8')
    .replace('{{policy}}', policy)
    .replace('<!-- style -->', () => `<style>${style}</style>`)
    .replace('<!-- script -->', () => `<script>${script}</script>`)
  writeFileSync(join(OUT, 'check-receipt.html'), html)
  return metafile
}

const receiptPage = await bundleReceiptPage()

const bundled = findBundled(
  metafile,
  library.metafile,

  query.metafile,
  page.metafile,
  client,
  sealing,
  receiptPage
)
writeFileSync(join(OUT, 'LICENSES.txt'), licensesOf(bundled))
writeFileSync(join(OUT, 'sbom.cdx.json'), billOf(bundled))
