/** The project templates of `hp-p2p init`: one for each language, and a web application. Their files are in templates/. */
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { CliError } from '../errors.ts'
import { type LibraryName, type ProjectFiles, renderLibraries, VENDORED } from './libraries.ts'
import { chooseNewVersion, LIBRARY_PYTHON } from './python.ts'

export interface Template {
  /** The programs that build and run the contract. `needs` describes them to the user. */
  tools: string[]
  needs: string
  source: string
  library: string
  test: string
  ignored: string[]
  libraries: LibraryName[]
  /** A paragraph of the README. */
  packages?: string
  /** The README's paragraph about the template's own page, if it has one. */
  page?: string
  /** A command that a new project needs before its first run, and why. */
  setup?: [command: string, purpose: string]
  /** The template whose files come first. This one adds to them, and replaces some. */
  base?: string
}

const TYPESCRIPT: Template = {
  tools: ['node', 'npm'],
  needs: 'Node.js 26 or later with npm',
  source: 'src/contract.ts',
  library: `${VENDORED}/`,
  test: 'npm test',
  ignored: ['node_modules/', '/bin/'],
  libraries: ['package'],
  packages:
    'The first build runs `npm install`. To use a package, run `npm install <name>` and import it: `build.mjs` bundles it into `bin/`.\n' +
    'The build does not check types, but the test does.'
}

export const TEMPLATES = {
  node: {
    tools: ['node'],
    needs: 'Node.js 26 or later',
    source: 'bin/contract.mjs',
    library: 'bin/hp-contract.mjs',
    test: 'npm test',
    ignored: ['node_modules/'],
    libraries: ['node'],
    packages: 'To use a package, run `npm install --prefix bin <name>`.'
  },
  typescript: TYPESCRIPT,
  web: {
    ...TYPESCRIPT,
    base: 'typescript',
    setup: ['npm run admin-link -- "My organization"', "the first administrator's link"],
    ignored: [...TYPESCRIPT.ignored, '/public/', '/trial.json'],
    page:
      'The page is in `web/`, and uses React. The build puts it into `public/`, which every node serves.\n' +
      'To see each edit without a reload, also run `npx vite`. `docs/web-application.md` in the hp-p2p package builds an application from here.'
  },
  python: {
    tools: ['python3'],
    needs: `Python ${LIBRARY_PYTHON} or later`,
    source: 'bin/contract.py',
    library: 'bin/hp_contract.py',
    test: 'python3 -m unittest',
    ignored: ['__pycache__/'],
    libraries: ['python'],
    packages:
      'Every node runs the version of Python that `.python-version` names.\n' +
      'To use packages, list them in `requirements.txt`, and run `pip install --target bin -r requirements.txt`.'
  },
  go: {
    tools: ['go'],
    needs: 'Go 1.27 or later',
    source: 'contract.go',
    library: 'hp/hp.go',
    test: 'go test',
    ignored: ['/bin/'],
    libraries: ['go']
  },
  rust: {
    tools: ['cargo'],
    needs: 'Rust 1.100 or later with cargo',
    source: 'src/main.rs',
    library: 'src/hp.rs',
    test: 'cargo test',
    ignored: ['/bin/', '/target/'],
    libraries: []
  },
  c: {
    tools: ['cc', 'make'],
    needs: 'a compiler of C23 with make',
    source: 'contract.c',
    library: 'hp.c',
    test: 'make test',
    ignored: ['/bin/'],
    libraries: []
  }
} satisfies Record<string, Template>

export type TemplateName = keyof typeof TEMPLATES

const CLIENT_WORDS =
  'Every node serves `public/` as a web page, and `dev` prints its address. `public/app.js` talks to the contract.'

/** Returns the text of each file of a new project, by its path. */
export async function renderProject(name: string, language: TemplateName, withClient: boolean): Promise<ProjectFiles> {
  const { needs, source, library, test, ignored, libraries, packages, page, base }: Template = TEMPLATES[language]
  if (withClient && page !== undefined)
    throw new CliError(`the template ${language} already has a page: leave out --with-client`)
  const paragraph = (text?: string) => (text === undefined ? '' : `\n${text}\n`)
  const words: Record<string, string> = {
    name,
    needs,
    source,
    library,
    test,
    ...(language === 'python' && { python: chooseNewVersion() }),
    ignored: `${ignored.join('\n')}\n`,
    packages: paragraph(packages),
    client: paragraph(withClient ? CLIENT_WORDS : page)
  }
  const files = await renderLibraries(withClient ? [...libraries, 'page'] : libraries)
  const addFolder = async (folder: string, place: string) => {
    const root = join(PACKAGE_DIR, 'templates', folder)
    for (const path of await readdir(root, { recursive: true })) {
      if (!(await stat(join(root, path))).isFile()) continue
      const text = (await readFile(join(root, path), 'utf8')).replace(/\{\{(\w+)\}\}/g, (all, key) => words[key] ?? all)
      // npm leaves a .gitignore out of a package, so a template spells the dot as an underscore.
      files.set(join(place, path.replace(/^_/, '.')), text)
    }
  }
  await addFolder('common', '.')
  if (base !== undefined) await addFolder(base, '.')
  await addFolder(language, '.')
  if (withClient) await addFolder('client', 'public')
  return files
}
