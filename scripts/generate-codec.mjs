// Generates src/base/codec/pb/*.ts from protocols/*.proto. The result is committed, so that a build needs no protobuf tool.
import { readdirSync, writeFileSync } from 'node:fs'
import protobuf from 'protobufjs'

/** The TypeScript type and the default value of each scalar. */
const SCALARS = {
  bytes: ['Uint8Array', 'NO_BYTES'],
  string: ['string', "''"],
  uint32: ['number', '0'],
  uint64: ['number', '0'],
  bool: ['boolean', 'false']
}

function presenceOf({ repeated, options, partOf, resolvedType }) {
  if (repeated) return 'repeated'
  if (partOf && !options?.proto3_optional) return 'oneof'
  return partOf || resolvedType ? 'optional' : 'implicit'
}

function describe(field, index) {
  const { id, name, type, resolvedType } = field
  const isKnown = !field.map && (type in SCALARS || resolvedType instanceof protobuf.Type)
  if (!isKnown) throw new Error(`${field.fullName}: src/base/codec/protobuf does not know this type`)
  if (id !== index + 1) throw new Error(`${field.fullName}: number the fields from 1, in order and without gaps`)
  const presence = presenceOf(field)
  const [typeName, empty] = SCALARS[type] ?? [type]
  const row = `[${id}, '${name}', ${resolvedType ? type : `'${type}'`}${presence === 'implicit' ? '' : `, '${presence}'`}]`
  if (presence === 'repeated') return { row, member: `${name}: ${typeName}[]`, initial: `${name}: []` }
  if (presence === 'implicit') return { row, member: `${name}: ${typeName}`, initial: `${name}: ${empty}` }
  return { row, member: `${name}?: ${typeName}` }
}

function render({ name, fieldsArray }) {
  const fields = fieldsArray.map(describe)
  return `export interface ${name} {
${fields.map(({ member }) => `  ${member}`).join('\n')}
}

export const ${name} = new MessageType<${name}>(() => ({ ${fields.flatMap(({ initial }) => initial ?? []).join(', ')} }), [
${fields.map(({ row }) => `  ${row}`).join(',\n')}
])
`
}

/** A message comes after the messages that it contains. */
function withParts(type) {
  return [...type.fieldsArray.flatMap(({ resolvedType }) => (resolvedType ? withParts(resolvedType) : [])), type]
}

for (const file of readdirSync('protocols').filter((name) => name.endsWith('.proto'))) {
  const messages = protobuf.loadSync(`protocols/${file}`).resolveAll().lookup('hp_p2p').nestedArray
  const types = new Set(messages.flatMap(withParts))
  const head = `// \`npm run generate\` makes this file from protocols/${file}.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'
`
  writeFileSync(`src/base/codec/pb/${file.replace(/proto$/, 'ts')}`, [head, ...[...types].map(render)].join('\n'))
}
