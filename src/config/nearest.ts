import { distance as editDistance } from 'fastest-levenshtein'

/** Returns the known word that is closest to a mistyped word, or null if none is close. */
export function nearestWord(word: string, known: readonly string[]): string | null {
  const plain = word.slice(0, 64).toLowerCase().replace(/[-_ ]/g, '')
  let best: { name: string; distance: number } | null = null
  for (const name of known) {
    const distance = editDistance(plain, name)
    if (best === null || distance < best.distance) best = { name, distance }
  }
  return best !== null && best.distance <= Math.max(1, Math.floor(plain.length / 3)) ? best.name : null
}
