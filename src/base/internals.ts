/**
 * Returns `owner` typed with the private members of `library` that a repair relies on.
 * Throws if one is missing, because the repair would otherwise do nothing in another version, unnoticed.
 */
export function internalsOf<T extends object>(library: string, owner: object, names: readonly (keyof T & string)[]): T {
  const gone = names.filter((name) => (owner as Record<string, unknown>)[name] === undefined)
  if (gone.length === 0) return owner as T
  const words = `${library} has no ${gone.join(', ')}, on which hp-p2p relies: install the version that its package.json names`
  throw new Error(words)
}
