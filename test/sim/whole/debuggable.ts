import type { Debuggable } from '../../helpers/collection-sizes.ts'

const METHOD: keyof Debuggable = 'debugCollections'
/** The formatter puts the closing brace of a class below its first word, unless the class is empty. */
const CLASS = /^( *)(?:export )?(?:default )?(?:abstract )?class (\w+)(?:.*\{\}$|[\s\S]*?^\1\}$)/gm

/**
 * Makes every class of a source file `Debuggable`, with all its private fields. A list kept by hand would miss the very
 * collection whose bound was forgotten.
 */
export function makeDebuggable(source: string): string {
  return source.replace(CLASS, (text, indent: string, name: string) => {
    const fields = text.matchAll(new RegExp(`^${indent}  (?:readonly )?#(\\w+)(?![\\w(<])`, 'gm'))
    const shown = [...fields].map(([, field]) => `${field}: this.#${field}`)
    const method = `${METHOD}() { return Object.assign({ ${shown.join()} }, super.${METHOD}?.()) }`
    // The bounds go by the names of classes, which the bundler may change.
    return `${text.slice(0, -1)};${method} static name = '${name}' }`
  })
}
