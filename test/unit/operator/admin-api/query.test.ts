import { Readable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { type Cell, readQueryAnswer } from '../../../../src/operator/admin-api/query.ts'
import { createExporter, type ExportFormat } from '../../../../src/operator/admin-api/query-export.ts'

/** Exports an answer that arrives byte by byte. */
async function exportLines(format: ExportFormat, lines: string): Promise<string> {
  let text = ''
  const exporter = createExporter(format, (part) => {
    text += part
  })
  await readQueryAnswer(Readable.from(Array.from(Buffer.from(lines), (byte) => Uint8Array.of(byte))), exporter)
  await exporter.end()
  return text
}

const exportRows = (format: ExportFormat, columns: string[], rows: Cell[][]) =>
  exportLines(
    format,
    [{ seq: 1, columns }, ...rows, { isCut: false }].map((line) => `${JSON.stringify(line)}\n`).join('')
  )

describe('CSV', () => {
  it.each<[Cell, string]>([
    ['=1+1', `"'=1+1"`],
    ['+49 30', `"'+49 30"`],
    ['-12.50', '"-12.50"'],
    ['-1.234,50', '"-1.234,50"'],
    ['-1.0e-07', '"-1.0e-07"'],
    ['-1+1', `"'-1+1"`],
    ['-1\n=1', `"'-1\n'=1"`],
    ['-e1', `"'-e1"`],
    [' @SUM(A1)', `"' @SUM(A1)"`],
    ['\uff1d1', `"'\uff1d1"`],
    ['\t=1', `"\t'=1"`],
    ['a;=1;"=2', `"a;'=1;'""=2"`],
    ['a\r\n=1', `"a\r\n'=1"`],
    ['a\r=1', '"a\\x0d=1"'],
    ['\x1b[2J\x9b\u202e\0', '"\\x1b[2J\\x9b\\x202e\\x00"'],
    ['Zoë, "a-b" = c', '"Zoë, ""a-b"" = c"'],
    ['', '""'],
    [null, ''],
    [-1.5, '-1.5'],
    [{ json: '-9223372036854775808' }, '-9223372036854775808'],
    [{ json: '{"a":";=1"}' }, `"{""a"":"";'=1""}"`],
    [{ hex: '00ff' }, '"0x00ff"']
  ])('keeps value %# from acting in a spreadsheet or a terminal', async (cell, field) => {
    expect(await exportRows('csv', ['=a'], [[cell]])).toBe(`\ufeff"'=a"\r\n${field}\r\n`)
  })

  it('is not ended by a text with millions of spaces', async () => {
    const spaces = ' \u3000'.repeat(5_000_000)
    const parts: string[] = []
    await createExporter('csv', (part) => void parts.push(part)).rows([[`${spaces}=1`]])
    expect(parts.join('') === `"'${spaces}=1"\r\n`).toBe(true)
  })
})

describe('JSON', () => {
  it('keeps every value and column, and holds no control character', async () => {
    const text = '=1\x1b\x9b\u202e\n😀'
    const json = await exportRows(
      'json',
      ['a', 'a', '__proto__'],
      [[text, { json: '9007199254740993' }, { hex: 'ff' }]]
    )
    expect(json).toContain('"a:2":9007199254740993,"__proto__":{"hex":"ff"}')
    expect(json).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}]/u)
    expect(JSON.parse(json)[0].a).toBe(text)
    expect(JSON.parse(await exportRows('json', ['a'], []))).toEqual([])
  })
})

it.each([
  ['[1]\n', 'incomplete'],
  ['[1\n{"isCut":false}\n', 'incomplete'],
  ['["half a r\n{"error":"stopped"}\n', 'stopped']
])('an answer that ends with %j is an error', async (end, words) => {
  await expect(exportLines('json', `{"seq":1,"columns":["a"]}\n${end}`)).rejects.toThrow(words)
})
