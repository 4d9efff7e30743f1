/** A shown line must be printed. In it, `…` stands for any text, and spaces for any number of them. */
export function showsIn(printed: string, shown: string): boolean {
  return shown.split('\n').every((line) => {
    const parts = line.trim().split('…')
    const pattern = parts.map((part) => part.replace(/[^\w ]/g, '\\$&').replace(/ +/g, ' +')).join('.*')
    return new RegExp(pattern).test(printed)
  })
}
