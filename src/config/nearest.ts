import { closest, distance } from 'fastest-levenshtein'

/** Returns the known word that is closest to a mistyped word, or null if none is close. */
export function nearestWord(word: string, known: readonly string[]): string | null {
  const plain = word.slice(0, 64).toLowerCase().replace(/[-_ ]/g, '')
  const best: string | undefined = closest(plain, known)
  return best !== undefined && distance(plain, best) <= Math.max(1, Math.floor(plain.length / 3)) ? best : null
}
