/** The project templates of `hp-p2p init`, one for each language. Their files are in templates/ of the package. */
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { PACKAGE_DIR } from '../../base/package.js'
import { type LibraryName, type ProjectFiles, renderLibraries, VENDORED } from './libraries.js'

interface Template {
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
}

export const TEMPLATES = {
  node: {
    tools: ['node'],
    needs: 'Node.js 20.19 or later',
    source: 'bin/contract.mjs',
    library: 'bin/hp-contract.mjs',
    test: 'npm test',
    ignored: ['node_modules/'],
    libraries: ['node'],
    packages: 'To use a package, run `npm install --prefix bin <name>`.'
  },
  typescript: {
    tools: ['node', 'npm'],
    needs: 'Node.js 20.19 or later with npm',
    source: 'src/contract.ts',
    library: `${VENDORED}/`,
    test: 'npm test',
    ignored: ['node_modules/', '/bin/'],
    libraries: ['package'],
    packages:
      'The first build runs `npm install`. To use a package, run `npm install <name>` and import it: `build.mjs` bundles it into `bin/`.\n' +
      'The build does not check types, but the test does.'
  },
  python: {
    tools: ['python3'],
    needs: 'Python 3.8 or later',
    source: 'bin/contract.py',
    library: 'bin/hp_contract.py',
    test: 'python3 -m unittest',
    ignored: ['__pycache__/'],
    libraries: ['python'],
    packages:
      'To use packages, list them in `requirements.txt`, and run `pip install --target bin -r requirements.txt`.'
  },
  go: {
    tools: ['go'],
    needs: 'Go 1.19 or later',
    source: 'contract.go',
    library: 'hp/hp.go',
    test: 'go test',
    ignored: ['/bin/'],
    libraries: ['go']
  },
  rust: {
    tools: ['cargo'],
    needs: 'Rust with cargo',
    source: 'src/main.rs',
    library: 'src/hp.rs',
    test: 'cargo test',
    ignored: ['/bin/', '/target/'],
    libraries: []
  },
  c: {
    tools: ['cc', 'make'],
    needs: 'a C compiler with make',
    source: 'contract.c',
    library: 'hp.c',
    test: 'make test',
    ignored: ['/bin/'],
    libraries: []
  }
} satisfies Record<string, Template>

export type TemplateName = keyof typeof TEMPLATES

const CLIENT_WORDS =
  '\nEvery node serves `public/` as a web page, and `dev` prints its address. `public/app.js` talks to the contract.\n'

/** Returns the text of each file of a new project, by its path. */
export async function renderProject(name: string, language: TemplateName, withClient: boolean): Promise<ProjectFiles> {
  const { needs, source, library, test, ignored, libraries, packages }: Template = TEMPLATES[language]
  const words: Record<string, string> = {
    name,
    needs,
    source,
    library,
    test,
    ignored: `${ignored.join('\n')}\n`,
    packages: packages === undefined ? '' : `\n${packages}\n`,
    client: withClient ? CLIENT_WORDS : ''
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
  await addFolder(language, '.')
  if (withClient) await addFolder('client', 'public')
  return files
}
