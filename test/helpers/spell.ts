/** All forms in which a value may hold a text or a hash. */
export function spell(value: unknown): string[] {
  if (value instanceof Uint8Array) return [Buffer.from(value).toString('latin1'), Buffer.from(value).toString('hex')]
  if (typeof value === 'object' && value !== null) return Object.values(value).flatMap(spell)
  if (typeof value !== 'string') return []
  const encoded = value.match(/[\w+/-]{24,}/g) ?? []
  return [value, ...encoded.flatMap((run) => spell(Buffer.from(run, 'base64')))]
}
