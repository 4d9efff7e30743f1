// The plugins of bundle.mjs. Most spare the program some work at its start.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { relative } from 'node:path'
import { pathToFileURL } from 'node:url'

const exportsOf = (builtin) => Object.keys(createRequire(import.meta.url)(builtin))

/** The source of a module that has the exports of `path`, and loads `path` when one of them is first read. */
const forwarding = (path, names) => `for (const name of ${JSON.stringify(names)})
  Object.defineProperty(exports, name, { enumerable: true, get: () => require(${JSON.stringify(path)})[name] })`

/** The exports of the oldest supported Node.js. Those of the running one would make the bundle depend on its builder. */
const LAZY_EXPORTS = createRequire(import.meta.url)('./lazy-builtins.json')

/** Libraries import these modules of Node.js, which most nodes never call. Each is loaded at its first use instead. */
const lazyBuiltins = {
  name: 'lazy-builtins',
  setup(bundler) {
    bundler.onResolve({ filter: /^(node:)?(https|tls|zlib|dgram|readline)$/ }, ({ path, namespace }) =>
      namespace === 'lazy' ? { path, external: true } : { path: path.replace('node:', ''), namespace: 'lazy' }
    )
    bundler.onLoad({ filter: /./, namespace: 'lazy' }, ({ path }) => ({
      contents: forwarding(`node:${path}`, LAZY_EXPORTS[path])
    }))
  }
}

/** esbuild would wrap every export of these modules again for each file that imports their default. */
const sharedBuiltins = {
  name: 'shared-builtins',
  setup(bundler) {
    const filter = /^(node:)?(assert\/strict|crypto|events|fs|fs\/promises|http|net|os|path|process|util)$/
    bundler.onResolve({ filter }, ({ path, kind, namespace }) =>
      kind === 'import-statement' && namespace !== 'shared'
        ? { path: path.replace('node:', ''), namespace: 'shared' }
        : undefined
    )
    bundler.onLoad({ filter: /./, namespace: 'shared' }, ({ path }) => ({
      contents: `export { ${exportsOf(path)} } from 'node:${path}'; export default require('node:${path}')`
    }))
  }
}

/** Of LevelDB's three dozen modules, only the loader of its machine code stays outside. */
const levelBinding = {
  name: 'level-binding',
  setup(bundler) {
    bundler.onResolve({ filter: /^\.\/binding$/ }, ({ resolveDir }) =>
      resolveDir.endsWith('classic-level') ? { path: 'classic-level/binding.js', external: true } : undefined
    )
  }
}

/** These modules compute curves or compile WebAssembly as they load, for work that libsodium and OpenSSL do here. */
const LAZY_FILES =
  /@noble\/curves\/(ed25519|secp256k1)\.js$|@libp2p\/noise\/dist\/src\/crypto\/(index|js)\.js$|@libp2p\/mdns\/dist\/src\/index\.js$/

const lazyLibraries = {
  name: 'lazy-libraries',
  setup(bundler) {
    const filter = /^@noble\/curves\/|^@libp2p\/mdns$|^\.\/crypto\/(index|js)\.js$/
    bundler.onResolve({ filter }, async ({ path, kind, resolveDir, pluginData }) => {
      if (pluginData === 'resolving') return undefined
      const found = await bundler.resolve(path, { kind, resolveDir, pluginData: 'resolving' })
      return LAZY_FILES.test(found.path) ? { path: relative('.', found.path), namespace: 'lazy-library' } : undefined
    })
    bundler.onLoad({ filter: /./, namespace: 'lazy-library' }, async ({ path }) => ({
      contents: forwarding(`./${path}`, Object.keys(await import(pathToFileURL(path)))),
      resolveDir: '.'
    }))
  }
}

/** A plugin that edits the matching files. The build fails when an update of a file has removed the text. */
const replacing = (filter, text, replacement, shorten = (source) => source) => ({
  name: `replace ${text}`,
  setup(bundler) {
    bundler.onLoad({ filter }, ({ path }) => {
      const source = readFileSync(path, 'utf8')
      if (!source.includes(text)) throw new Error(`${path} no longer contains ${text}`)
      return { contents: shorten(source).replaceAll(text, replacement), loader: 'default' }
    })
  }
})

/** libsodium's wrapper is bundled, and loads the copy of its machine code that bundle.mjs makes. */
const sodium = (shorten) => [
  replacing(
    /src\/base\/crypto\/sodium\.ts$/,
    "createRequire(import.meta.url)('sodium-native')",
    "require('sodium-native')"
  ),
  replacing(
    /sodium-native\/index\.js$/,
    "const binding = require('./binding')",
    `const libc = require('node:fs').existsSync('/etc/alpine-release') ? '-musl' : ''
    const outside = require('node:module').createRequire(MODULE_URL)
    const binding = outside('../program/sodium/' + process.platform + '-' + process.arch + libc + '.node')`,
    shorten
  )
]

/** Its patterns for emoji take a fifth of a command's start, and most processes never wrap a text. */
const lazyWrapping = replacing(
  /src\/cli\/terminal\/terminal\.ts$/,
  "import wrapAnsi from 'wrap-ansi'",
  "const wrapAnsi = (...args) => require('wrap-ansi').default(...args)"
)

/** Every command imports this module, and few measure a disk. */
const lazyDiskCalls = replacing(
  /src\/base\/system\/disk-room\.ts$/,
  "import koffi from 'koffi'",
  "const koffi = { load: (path) => require('koffi').load(path) }"
)

/** A segmenter loads Unicode tables for 15 ms, and most texts need none. */
const lazySegmenter = replacing(
  /wrap-ansi\/(node_modules\/string-width\/)?index\.js$/,
  'const segmenter = new Intl.Segmenter()',
  'let made; const segmenter = { segment: (text) => (made ??= new Intl.Segmenter()).segment(text) }'
)

/** esbuild cannot leave out unused exports of CommonJS, and the wrapper has hundreds. */
const keepOnlyVerification = (source) =>
  source.replace(/^exports\.(?!crypto_sign_verify_detached )\w+ = function .*?^\}$/gms, '')

/** The library changes nothing in its host's process. test/process/host.test.ts checks that. */
const unchangedHost = [
  // The peer store's locks serve one process, but their library would listen on `cluster` for those of workers.
  replacing(/mortice\/dist\/src\/mortice\.js$/, 'implementation = impl(opts)', 'implementation = new EventTarget()')
]

/**
 * The proxy's agent runs without two of its dependencies. One imports Kerberos, for which users' bundlers would search in vain,
 * and the other edits `process.env` as it loads.
 */
const plainProxyAgent = {
  name: 'plain-proxy-agent',
  setup(bundler) {
    bundler.onResolve({ filter: /^(debug|proxy-agent-negotiate)$/ }, ({ path, importer }) =>
      importer.includes('https-proxy-agent') ? { path, namespace: 'unused' } : undefined
    )
    bundler.onLoad({ filter: /./, namespace: 'unused' }, () => ({
      contents: 'export default () => () => {}; export const createNegotiateAuth = undefined'
    }))
  }
}

export const PLUGINS = [
  plainProxyAgent,
  lazyBuiltins,
  sharedBuiltins,
  lazyLibraries,
  levelBinding,
  lazyWrapping,
  lazyDiskCalls,
  lazySegmenter,
  ...sodium()
]
export const LIBRARY_PLUGINS = [plainProxyAgent, ...sodium(), ...unchangedHost]
export const VERIFIER_PLUGINS = sodium(keepOnlyVerification)
