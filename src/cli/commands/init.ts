/**
 * `hp-p2p init` creates a contract project from a template or an example. With `--libraries`, it instead updates the
 * copies of our libraries in an existing project.
 */

import { randomBytes } from 'node:crypto'
import { cp, readdir, readFile, writeFile } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { makeDurable } from '../../base/util/durable-file.ts'
import { findInPath } from '../../base/util/executable.ts'
import { makeDirs, removeAll } from '../../base/util/files.ts'
import { listSome } from '../../base/util/format.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { CliError } from '../errors.ts'
import { EXAMPLES, GALLERY, listExamples } from '../project/build.ts'
import { CHANGED_CALLS, updateLibraries } from '../project/libraries.ts'
import { renderProject, TEMPLATES, type Template, type TemplateName } from '../project/templates.ts'
import { hasTool } from '../project/tools.ts'
import { printable, printLine, printNote, printValue } from '../terminal/output.ts'

interface InitOptions {
  template: TemplateName
  withClient?: boolean
  example?: string
  libraries?: boolean
  json?: boolean
}

/** The directory's name, reduced to what contract.json allows. */
function nameOf(dir: string): string {
  const words = basename(resolve(dir))
    .toLowerCase()
    .match(/[a-z0-9]+/g)
  return words?.join('-').slice(0, 48) ?? 'contract'
}

/** Writes all files or none. Other files, such as those of a new repository, may be there already. */
async function writeProject(dir: string, paths: string[], write: () => Promise<unknown>): Promise<void> {
  await makeDirs(dir).catch((error: unknown) => {
    const why = errorCodeOf(error) === 'EEXIST' ? 'there is a file of that name' : errorCodeOf(error)
    throw new CliError(`${dir} cannot be created (${why}): choose another directory`)
  })
  const names = new Set(paths.map((path) => path.split('/')[0] as string))
  const taken = (await readdir(dir)).filter((name) => names.has(name))
  if (taken.length > 0) throw new CliError(`${dir} already has ${taken.join(', ')}: choose a new directory`)
  try {
    await write()
    await makeDurable(...[...names].map((name) => join(dir, name)))
  } catch (error) {
    for (const name of names) await removeAll(join(dir, name))
    throw error
  }
}

/** The password of the gallery's projects is public. Their samples also have it in a header for Basic authentication. */
const withPassword = (text: string, password: string): string =>
  text.replaceAll('gallery-secret', password).replaceAll(btoa('ada:gallery-secret'), btoa(`ada:${password}`))

async function copyExample(dir: string, example: string, json: boolean): Promise<void> {
  const examples = [...(await listExamples()), ...(await listExamples(GALLERY))]
  if (!examples.includes(example)) throw new CliError(`--example ${example}: the examples are ${examples.join(', ')}`)
  // npm leaves a .gitignore out of a package, so an example spells the dot as an underscore.
  const placeOf = (name: string) => name.replace(/^_/, '.')
  const names = (await readdir(join(EXAMPLES, example))).filter((name) => !name.startsWith('.'))
  const password = randomBytes(12).toString('hex')
  await writeProject(dir, names.map(placeOf), async () => {
    for (const name of names) await cp(join(EXAMPLES, example, name), join(dir, placeOf(name)), { recursive: true })
    await updateLibraries(dir)
    for (const path of example.startsWith(GALLERY) ? names.map((name) => join(dir, placeOf(name))) : [])
      await writeFile(path, withPassword(await readFile(path, 'utf8'), password))
  })
  if (json) return printValue({ dir: resolve(dir), example })
  printLine(`Copied the example ${example}. Next:\n`)
  if (resolve(dir) !== process.cwd()) printLine(`  cd ${printable(shellWord(dir))}`)
  printLine('  hp-p2p dev')
}

async function renewLibraries(dir: string, json: boolean): Promise<void> {
  const { files, wasOutdated } = await updateLibraries(dir)
  if (files.length === 0)
    throw new CliError(`${dir} has no library where \`init\` puts one: copy it by hand from a new project`)
  if (wasOutdated) printNote(CHANGED_CALLS)
  if (json) return printValue({ dir: resolve(dir), files: files.sort() })
  printLine(`Wrote this release's ${listSome([...new Set(files.map((path) => path.split('/', 2).join('/')))])}.`)
}

async function runInit(dir: string, options: InitOptions): Promise<void> {
  const { template, withClient = false, example, libraries, json = false } = options
  if (libraries) return await renewLibraries(dir, json)
  if (example !== undefined) return await copyExample(dir, example, json)
  const files = await renderProject(nameOf(dir), template, withClient)
  await writeProject(dir, [...files.keys()], async () => {
    for (const [path, text] of files) {
      await makeDirs(dirname(join(dir, path)))
      await writeFile(join(dir, path), text, { flag: 'wx' })
    }
  })
  const { source, test, tools, needs, setup }: Template = TEMPLATES[template]
  if (json) {
    printValue({ dir: resolve(dir), template, files: [...files.keys()].sort() })
  } else {
    printLine(`Made a ${template} project. Its contract is ${printable(join(dir, source))}. Next:\n`)
    if (resolve(dir) !== process.cwd()) printLine(`  cd ${printable(shellWord(dir))}`)
    if (setup !== undefined) printLine(`  npm install\n  ${setup[0]}  # ${setup[1]}`)
    else if (tools.includes('npm')) printLine(`  ${'npm install'.padEnd(22)}# optional: the first build does it too`)
    printLine(`  ${'hp-p2p dev'.padEnd(22)}# four nodes that follow your edits\n  ${test.padEnd(22)}# the test`)
  }
  for (const tool of tools) {
    if (!(await hasTool(tool))) printNote(`${tool} is not installed: the project needs ${needs}`)
  }
  if (findInPath('hp-p2p') === null) printNote(`hp-p2p is not on the PATH: ${adviseOnPath(PACKAGE_DIR)}`)
}

/** An installed package has its command already, in a folder that the PATH lacks. Only a clone needs a link. */
export function adviseOnPath(packageDir: string): string {
  const [, prefix, lib] = /^(.*?)(\/lib)?\/node_modules\//.exec(packageDir) ?? []
  if (prefix === undefined) return `run \`npm link\` in ${packageDir}, and put "$(npm prefix -g)/bin" on the PATH`
  const bin = `${prefix}/${lib === undefined ? 'node_modules/.bin' : 'bin'}`
  return `add \`export PATH=${shellWord(bin)}:"$PATH"\` to your shell's profile`
}

export function addInitCommand(program: Command): void {
  program
    .command('init <project>')
    .description('Create a project for a new contract, with a test and a README.')
    .addOption(
      new Option('-t, --template <language>', 'the language, or web for TypeScript with a React front end')
        .choices(Object.keys(TEMPLATES))
        .default('node')
    )
    .option('--with-client', 'add a plain page without a bundler; for an application, use the web template')
    .addOption(
      new Option('--example <name>', 'copy an example instead, such as market').conflicts(['template', 'withClient'])
    )
    .addOption(
      new Option('--libraries', 'only update the libraries in an existing project to this release').conflicts([
        'template',
        'withClient',
        'example'
      ])
    )
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p init orders --template web\n  hp-p2p init counter --template python')
    .action(runInit)
}
