import type { ConfigWish } from './config.js'

/** Names the setting or key that a wish concerns. A validator has at most one wish for each target. */
export function targetOfWish(wish: ConfigWish): string {
  if (wish.kind === 'program' || wish.kind === 'wire') return wish.kind
  return wish.kind === 'set' ? wish.name : wish.key
}
