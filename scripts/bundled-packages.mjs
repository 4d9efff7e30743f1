// Says what a bundle contains: a bill of materials for audits, and the licence texts that must go with the code.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'))
const keptText = (name) => readFileSync(new URL(`licenses/${name}.txt`, import.meta.url), 'utf8').trim()
const shippedText = (path) => readFileSync(join('node_modules', path), 'utf8').trim()

/** What is compiled into a package's machine code, by the package's name and version. Its own files do not tell. */
const COMPILED_IN = {
  '@sqlite.org/sqlite-wasm': {
    version: '3.55.0-build1',
    parts: [
      {
        name: 'SQLite',
        version: '3.55.0',
        license: 'blessing',
        purl: 'pkg:github/sqlite/sqlite@version-3.55.0',
        texts: ['SQLite is in the public domain.']
      }
    ]
  },
  'classic-level': {
    version: '3.0.0',
    parts: [
      {
        name: 'LevelDB',
        version: '1.20',
        license: 'BSD-3-Clause',
        purl: 'pkg:github/google/leveldb@v1.20',
        texts: [shippedText('classic-level/deps/leveldb/leveldb-1.20/LICENSE')]
      },
      {
        name: 'Snappy',
        // The sources are those of 1.1.7, although the package's generated headers still say 1.1.4.
        version: '1.1.7',
        license: 'BSD-3-Clause',
        purl: 'pkg:github/google/snappy@1.1.7',
        texts: [shippedText('classic-level/deps/snappy/snappy/COPYING')]
      }
    ]
  },
  'sodium-native': {
    version: '5.3.0',
    parts: [
      {
        name: 'libsodium',
        version: '1.0.22',
        license: 'ISC AND BSD-2-Clause',
        purl: 'pkg:github/jedisct1/libsodium@05de1ce',
        texts: [keptText('libsodium')]
      },
      {
        name: 'libjstl',
        version: '1890183',
        license: 'Apache-2.0',
        purl: 'pkg:github/holepunchto/libjstl@1890183',
        texts: []
      }
    ]
  }
}

/** Folder of the package that a file of node_modules belongs to. */
const folderOf = (path) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path.replace(/^[\w-]+:/, ''))?.[0]

/** The packages in the bundles with these metafiles of esbuild, and what is compiled into them. */
export function findBundled(...metafiles) {
  const { packages: locked } = readJson('package-lock.json')
  const paths = metafiles.flatMap(({ inputs }) => Object.keys(inputs))
  const found = [...new Set(paths.flatMap((path) => folderOf(path) ?? []))].sort().flatMap((folder) => {
    const { name, version, license } = readJson(join(folder, 'package.json'))
    const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
    const texts = files.map((file) => readFileSync(join(folder, file), 'utf8').trim())
    const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`
    const integrity = locked[folder]?.version === version ? locked[folder].integrity : undefined
    const inner = COMPILED_IN[name]
    if (inner !== undefined && inner.version !== version)
      throw new Error(`${name} is now ${version}: look up what is compiled into it, and update COMPILED_IN`)
    return [{ name, version, license, purl, integrity, texts }, ...(inner?.parts ?? [])]
  })
  return [...new Map(found.map((each) => [each.purl, each])).values()]
}

/** Many packages offer the Apache License and ship no text. It names no holder, so one copy serves them all. */
export function licensesOf(packages) {
  const bare = packages.filter(({ texts }) => texts.length === 0)
  const unknown = bare.find(({ license }) => !/^Apache-2\.0( OR MIT)?$/.test(license))
  if (unknown !== undefined) throw new Error(`${unknown.name} ships no text of its licence ${unknown.license}`)
  const notices = packages.map(({ name, version, license, texts }) => {
    const terms = texts.length > 0 ? texts : ['Used under the Apache License 2.0, whose text ends this file.']
    return [`${name} ${version} (${license})`, ...terms].join('\n\n')
  })
  if (bare.length > 0) notices.push(keptText('Apache-2.0'))
  return `${notices.join(`\n\n${'-'.repeat(80)}\n\n`)}\n`
}

/** A bill of materials in CycloneDX 1.5. It has no date, so equal sources give equal bytes. */
export function billOf(packages) {
  const { name, version } = readJson('package.json')
  const components = packages.map(({ name, version, license, purl, integrity }) => ({
    type: 'library',
    'bom-ref': purl,
    name,
    version,
    purl,
    licenses: [{ expression: license }],
    ...(integrity?.startsWith('sha512-') && {
      hashes: [{ alg: 'SHA-512', content: Buffer.from(integrity.slice('sha512-'.length), 'base64').toString('hex') }]
    })
  }))
  const metadata = { component: { type: 'application', name, version } }
  return `${JSON.stringify({ bomFormat: 'CycloneDX', specVersion: '1.5', version: 1, metadata, components }, null, 2)}\n`
}
