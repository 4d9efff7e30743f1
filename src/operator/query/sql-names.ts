/** Quotes and compares the names of tables and columns. */

export const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`
/** SQLite ignores the case of names in ASCII. */
export const fold = (name: string): string => name.replace(/[A-Z]/g, (letter) => letter.toLowerCase())
export const has = (names: string[], name: string): boolean => names.some((each) => fold(each) === fold(name))
