/**
 * Gives typed access to private members of a third-party `library`, for code that patches it at run time. Throws if a
 * member is missing, because the patch would otherwise silently do nothing in another version of the library.
 */
export function internalsOf<T extends object>(library: string, owner: object, names: readonly (keyof T & string)[]): T {
  const gone = names.filter((name) => (owner as Record<string, unknown>)[name] === undefined)
  if (gone.length === 0) return owner as T
  const words = `${library} has no ${gone.join(', ')}, on which hp-p2p relies: install the version that its package.json names`
  throw new Error(words)
}
