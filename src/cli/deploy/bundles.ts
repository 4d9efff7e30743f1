/**
 * Splits a bundle into the modules that it was made of, by the comments that esbuild and Vite put before each. Anybody can
 * write such a comment, so a name proves nothing. But every line belongs to exactly one module, and so none can be lost.
 */

const MODULE_START = /^(?:\/\/#region (\S{1,300})|\/\/ (\S{1,300}\.(?:[cm]?[jt]sx?|json)))\n/
const BEFORE_MODULES = 'the start of the file'

export interface BundledModule {
  text: string
  /** The number of the bundle's lines before it. */
  offset: number
}

export const isLibrary = (name: string): boolean => /(^|\/)(node_modules|vendor)\//.test(name)

/** Returns the modules by their paths, in the bundle's order. A text that is no bundle gives a single one. */
export function splitBundle(text: string): Map<string, BundledModule> {
  let current: BundledModule = { text: '', offset: 0 }
  const modules = new Map([[BEFORE_MODULES, current]])
  const parts = new Map<string, number>()
  for (const [offset, line] of text.split(/(?<=\n)/).entries()) {
    const [, region, comment] = MODULE_START.exec(line) ?? []
    const path = (region ?? comment)?.replace(/^(\.\.\/)+/, '')
    if (path !== undefined) {
      // esbuild writes a module's imports apart from its code.
      const part = (parts.get(path) ?? 0) + 1
      parts.set(path, part)
      current = { text: '', offset }
      modules.set(part === 1 ? path : `${path} (part ${part})`, current)
    }
    current.text += line
  }
  return modules
}
