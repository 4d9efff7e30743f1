import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** Files by their paths. A text that begins with `-> ` makes a link, and one that begins with `#!` an executable. */
export type Tree = Record<string, string>

export function writeTree(folder: string, tree: Tree): string {
  for (const [path, text] of Object.entries(tree)) {
    const place = join(folder, path)
    mkdirSync(dirname(place), { recursive: true })
    if (text.startsWith('-> ')) symlinkSync(text.slice(3), place)
    else writeFileSync(place, text, { mode: text.startsWith('#!') ? 0o755 : 0o644 })
  }
  return folder
}

/** What pnpm installs into `modules` for a package `outer` that needs a package `inner`. */
export function pnpmTree(modules: string): Tree {
  return {
    [`${modules}/.pnpm/outer@1/node_modules/outer/index.js`]: 'module.exports = require("inner")',
    [`${modules}/.pnpm/inner@1/node_modules/inner/index.js`]: 'module.exports = "found"',
    [`${modules}/.pnpm/outer@1/node_modules/inner`]: '-> ../../inner@1/node_modules/inner',
    [`${modules}/.pnpm/inner@1/node_modules/outer`]: '-> ../../outer@1/node_modules/outer',
    [`${modules}/outer`]: '-> .pnpm/outer@1/node_modules/outer'
  }
}
