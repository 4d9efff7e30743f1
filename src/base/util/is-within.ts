const withSlash = (path: string): string => (path.endsWith('/') ? path : `${path}/`)

/**
 * True if `path` is `folder` or lies below it. It compares text, so both must be normalized, and both absolute or both
 * relative to the same place. A slash at the end makes no difference.
 */
export function isWithin(path: string, folder: string): boolean {
  return withSlash(path).startsWith(withSlash(folder))
}
