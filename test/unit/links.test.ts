import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const PAGES = ['README.md', 'CHANGELOG.md', 'SECURITY.md', ...filesIn(['docs', 'protocols', 'src'], /\.md$/)]
const SOURCES = filesIn(
  ['src', 'scripts', 'test', 'cfg', 'examples', 'protocols'],
  /\.([cm]?[jt]s|proto|service|ya?ml|py|go)$/
)

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const exists = (path: string): boolean => existsSync(join(ROOT, path))

function filesIn(folders: string[], name: RegExp): string[] {
  return folders
    .flatMap((dir) =>
      readdirSync(join(ROOT, dir), { recursive: true, encoding: 'utf8' }).map((file) => join(dir, file))
    )
    .filter((path) => name.test(path))
}

function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')
}

function leadsSomewhere(path: string, anchor: string | undefined): boolean {
  if (!exists(path)) return false
  if (anchor === undefined) return true
  return [...read(path).matchAll(/^#+ (.+)$/gm)].some(([, heading = '']) => anchorOf(heading) === anchor)
}

/** Lists the matches of `pattern` that `isValid` rejects. A pattern that matches nothing fails the test. */
function findBroken(files: string[], pattern: RegExp, isValid: (match: string[], file: string) => boolean): string[] {
  const found = files.flatMap((file) => [...read(file).matchAll(pattern)].map((match) => ({ file, match })))
  expect(found.length).toBeGreaterThan(0)
  return found.filter(({ file, match }) => !isValid(match, file)).map(({ file, match }) => `${file}: ${match[0]}`)
}

describe('the documentation', () => {
  it('links only to files and headings that exist', () => {
    const broken = findBroken(PAGES, /\]\((?!https?:)([^)#\s]*)(?:#([^)]+))?\)/g, ([, path, anchor], page) =>
      leadsSomewhere(path ? join(dirname(page), path) : page, anchor)
    )
    expect(broken).toEqual([])
  })

  it('names only sources and tests that exist', () => {
    const broken = findBroken(PAGES, /`((?:src|test|scripts|examples)\/[\w./-]+)`/g, ([, path = '']) =>
      [path, `${path}.test.ts`].some(exists)
    )
    expect(broken).toEqual([])
  })

  it('lists every file that repairs a library', () => {
    const repairs = filesIn(['src/network'], /\.ts$/).filter(
      (path) => path.includes('/patches/') || read(path).includes('Fault:')
    )
    const listed = read('docs/development/patches.md').match(/(?<=^\| `)\w+\/[\w-]+\.ts/gm) ?? []
    expect(listed.map((path) => `src/network/${path}`).sort()).toEqual(repairs.sort())
  })

  it('has every page and section that a comment or message names', () => {
    const broken = findBroken(
      SOURCES,
      /(?<![\w/-])((?:(?:docs|protocols)\/[\w/-]+|[a-z-]+)\.md)\b(?:#([\w-]+)|, "([^"\n]+)")?/g,
      ([, path = '', anchor, heading = anchor]) =>
        ['', 'protocols', 'docs'].some((folder) => leadsSomewhere(join(folder, path), heading && anchorOf(heading)))
    )
    expect(broken).toEqual([])
  })
})
