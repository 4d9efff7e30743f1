import { orElse } from './thrown.ts'

/** The rest of a sentence that begins with the file's name. */
export const NOT_UTF8 = 'is not UTF-8 text, perhaps UTF-16 or Latin-1: save it as UTF-8'

/** Decodes a text file, without its byte order mark. Returns null unless it is UTF-8. */
export function decodeSavedText(bytes: Uint8Array): string | null {
  // UTF-16 without its mark would pass for UTF-8 with a zero after each letter.
  if (bytes.includes(0)) return null
  return orElse(() => new TextDecoder('utf-8', { fatal: true }).decode(bytes), null)
}

/** A CR alone ends a line only in a text without LF, as spreadsheets on a Mac can save it. Elsewhere it is content. */
export const splitSavedLines = (text: string): string[] => text.split(text.includes('\n') ? /\r?\n/ : '\r')
