import { readPython } from '../python.ts'

/** Throws if a library has a public name that `readPython` leaves out, such as an attribute without a comment. */
export function checkPythonNames(source: string): void {
  const definitions = readPython(source)
  const exported = /^__all__ = \[(.*?)\]/ms.exec(source)?.[1]?.match(/\w+/g) ?? []
  const missed = exported.filter((name) => !definitions.some((each) => each.name === name))
  for (const { name, members, attributes } of definitions) {
    const body = new RegExp(`^class ${name}\\b.*\\n((?:(?: .*)?\\n)*)`, 'm').exec(source)?.[1] ?? ''
    const known = [...members.map((member) => member.name), ...attributes.map((line) => /\w+/.exec(line)?.[0])]
    const used = body.match(/(?<=\bself\.|^ {4}(?:async )?def )[A-Za-z]\w*/gm) ?? []
    missed.push(...used.filter((each) => !known.includes(each)).map((each) => `${name}.${each}`))
  }
  if (missed.length > 0)
    throw new Error(`the reference would miss ${[...new Set(missed)].join(', ')}: document each public name`)
}
