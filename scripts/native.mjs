// Compiles src/contract/native with a pinned compiler, which gives the same bytes on every machine.
//
//   node scripts/native.mjs check [FOLDER]   compares the result with the programs in FOLDER
//   node scripts/native.mjs write [FOLDER]   replaces the programs in FOLDER
//
// FOLDER is src/contract/native/prebuilt by default. The first run needs pip, which fetches the compiler.
// Without FOLDER, both also cover the helpers that the adapter carries in its own file.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync
} from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { compareBuilt } from './compare-built.ts'

const SOURCES = fileURLToPath(new URL('../src/contract/native', import.meta.url))
const REQUIREMENTS = join(SOURCES, 'compiler.txt')
const PROGRAMS = ['launcher', 'tracer']
const OF_ADAPTER = ['entropy', 'write-guard']
const ADAPTER_MODULE = join(SOURCES, '../../adapters/stdio/prebuilt.ts')
/** By the names of process.arch. The headers are folders of Zig's copy of glibc and Linux; no library is linked. */
const ARCHITECTURES = {
  x64: { target: 'x86_64-linux-gnu', headers: ['x86_64-linux-gnu', 'generic-glibc', 'x86-linux-any', 'any-linux-any'] },
  arm64: {
    target: 'aarch64-linux-gnu',
    headers: ['aarch64-linux-gnu', 'generic-glibc', 'aarch64-linux-any', 'any-linux-any']
  }
}
const COMPILE = [
  ...['-std=gnu23', '-Os', '-Wall', '-Wextra', '-Werror', '-D_GNU_SOURCE', '-D__GLIBC_MINOR__=36'],
  ...['-ffreestanding', '-nostdinc', '-fno-strict-aliasing', '-fno-stack-protector', '-fno-pie', '-fno-ident'],
  ...['-fno-unwind-tables', '-fno-asynchronous-unwind-tables', '-ffunction-sections', '-fdata-sections']
]
const LINK = ['--strip-all', '--gc-sections', '--build-id=none', '-z', 'norelro', '-z', 'noexecstack']
const AS_PROGRAM = { compile: [], link: ['--static'] }
const asLibrary = (folder) => ({
  compile: ['-fPIC'],
  link: ['--shared', '--no-rosegment', `--version-script=${folder}/exports.txt`]
})

const sha256 = (bytes) => createHash('sha256').update(bytes).digest('hex')

/** Returns the folder of Zig, which contains clang and lld. pip refuses any download whose hash is not listed. */
function installCompiler() {
  const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'hp-p2p')
  const folder = join(cache, `compiler-${sha256(readFileSync(REQUIREMENTS)).slice(0, 16)}`)
  if (!existsSync(folder)) {
    mkdirSync(cache, { recursive: true })
    const partial = mkdtempSync(`${folder}.`)
    try {
      const options = ['--quiet', '--require-hashes', '--only-binary', ':all:', '--target', partial]
      execFileSync('python3', ['-m', 'pip', 'install', ...options, '-r', REQUIREMENTS], { stdio: 'inherit' })
      renameSync(partial, folder)
    } catch (error) {
      rmSync(partial, { recursive: true, force: true })
      console.error(`The compiler could not be installed, which needs python3 with pip, and PyPI: ${error.message}`)
      process.exit(2)
    }
  }
  return join(folder, 'ziglang')
}

/** A program consists of system/, its own folder, and that folder's part for the architecture. */
function listSources(program, architecture) {
  return ['system', program, `${program}/${architecture}`]
    .filter((folder) => existsSync(join(SOURCES, folder)))
    .flatMap((folder) => readdirSync(join(SOURCES, folder)).map((name) => `${folder}/${name}`))
    .filter((path) => path.endsWith('.c'))
    .sort()
}

function compile(zig, program, architecture) {
  const { target, headers } = ARCHITECTURES[architecture]
  const includes = ['include', ...headers.map((name) => `libc/include/${name}`)]
  const options = [`--target=${target}`, ...COMPILE, ...includes.map((name) => `-isystem${join(zig, 'lib', name)}`)]
  // Variables such as CPATH would change the result.
  const run = (...args) => execFileSync(join(zig, 'zig'), args, { cwd: SOURCES, env: {}, stdio: 'inherit' })
  const dir = mkdtempSync(join(tmpdir(), 'hp-native-'))
  const build = (folder, output, kind) => {
    const objects = listSources(folder, architecture).map((source, index) => {
      const object = join(dir, `${index}.o`)
      run('clang', ...options, ...kind.compile, '-iquote.', `--embed-dir=${dir}`, '-c', source, '-o', object)
      return object
    })
    run('ld.lld', ...kind.link, ...LINK, ...objects, '-o', join(dir, output))
  }
  try {
    // The tracer contains this library, and hands it to the programs that it traces.
    if (program === 'tracer') build('preload', 'preload.so', asLibrary('preload'))
    build(program, program, program === 'entropy' ? asLibrary(program) : AS_PROGRAM)
    return readFileSync(join(dir, program))
  } finally {
    rmSync(dir, { recursive: true })
  }
}

function compileAdapterModule(zig) {
  const entries = OF_ADAPTER.flatMap((program) =>
    Object.keys(ARCHITECTURES).map(
      (name) => `  '${program}-${name}':\n    '${compile(zig, program, name).toString('base64')}'`
    )
  )
  const head = '/** Generated from src/contract/native by `npm run generate:native`. Do not edit. */'
  return `${head}\nexport const PREBUILT: Record<string, string> = {\n${entries.join(',\n')}\n}\n`
}

const [action, given] = process.argv.slice(2)
if (action !== 'check' && action !== 'write') {
  console.error('Usage: node scripts/native.mjs check|write [FOLDER]')
  process.exit(2)
}
const folder = resolve(given ?? join(SOURCES, 'prebuilt'))
const zig = installCompiler()
const built = new Map(
  PROGRAMS.flatMap((program) =>
    Object.keys(ARCHITECTURES).map((name) => [`${program}-linux-${name}`, compile(zig, program, name)])
  )
)
if (action === 'write') {
  mkdirSync(folder, { recursive: true })
  for (const [name, bytes] of built) writeFileSync(join(folder, name), bytes)
}
if (given === undefined) {
  const text = compileAdapterModule(zig)
  if (action === 'write') writeFileSync(ADAPTER_MODULE, text)
  if (readFileSync(ADAPTER_MODULE, 'utf8') !== text) {
    console.error(`${ADAPTER_MODULE} is not what src/contract/native compiles to: npm run generate:native`)
    process.exitCode = 1
  }
}
const { lines, isEqual } = compareBuilt(folder, built)
console.log(lines.join('\n'))
if (!isEqual) {
  console.error(
    `${folder} is not what src/contract/native compiles to. After a change of the sources: npm run generate:native`
  )
  process.exit(1)
}
