/** Shares one result among all callers, while it is computed and for `ms` afterwards. More readers then add no work. */
export function cached<T>(ms: number, compute: () => Promise<T>): () => Promise<T> {
  let result: Promise<T>
  let staleMs = 0
  return () => {
    if (performance.now() < staleMs) return result
    staleMs = Number.POSITIVE_INFINITY
    result = compute().finally(() => {
      staleMs = performance.now() + ms
    })
    return result
  }
}
