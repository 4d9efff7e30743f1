import { describe, expect, it } from 'vitest'
import { readHeader } from '../../scripts/reference/contracts/c.ts'
import { describeGo, readGo } from '../../scripts/reference/contracts/go.ts'
import { checkPythonNames } from '../../scripts/reference/contracts/python.ts'
import { readRust } from '../../scripts/reference/contracts/rust.ts'

const GO = `package hp

// Box holds things.
type Box struct {
	Size int // Its size.
	// Its name.
	Name   string
	hidden bool
}

// Open opens it.
func (b *Box) Open(keys map[string]struct{}) error { return nil }

type inner struct {
	Field int
}

func (i inner) Method() {}
func helper()           {}
`

const describeBox = (source: string) => describeGo(source, { All: { names: ['Box'], differences: ['It blocks.'] } })

describe('the reference of a contract library', () => {
  it('has the exported names of Go, and no others', () => {
    expect(describeBox(GO).split('\n\n')).toEqual([
      '## All',
      '```go\ntype Box struct {\n\tSize int\n\tName string\n}\nfunc (b *Box) Open(keys map[string]struct{}) error\n```',
      '- It blocks.\n'
    ])
  })

  it.each([
    ['a name that no group lists', `${GO}\n// New is new.\nfunc New() {}\n`, /New/],
    ['a method without a comment', `${GO}\nfunc (b *Box) Close() {}\n`, /Close is public/],
    ['a field without a comment', GO.replace('hidden', 'Shown'), /Shown is public/]
  ])('is not made with %s', (_, source, error) => {
    expect(() => describeBox(source)).toThrow(error)
  })

  it.each([
    [readGo, 'type Store interface {\n\tGet() int\n}\n'],
    [readGo, 'type Box struct {\n\tsize, Name int\n}\n'],
    [readGo, 'type Box struct {\n\t*sync.Mutex\n}\n'],
    [readGo, 'type (\n\tBox int\n)\n'],
    [readGo, 'const (\n\tfirst = iota\n\tSecond\n)\n'],
    [readGo, 'var small, Large = 1, 2\n'],
    [readGo, 'func Long(\n\tvalue int,\n) {\n}\n'],
    [readRust, 'pub enum Kind {\n    One,\n}\n'],
    [readRust, 'impl Request {\n    pub fn text(&self) {\n    }\n}\n'],
    [readRust, 'pub fn long(\n    value: u8,\n) {\n}\n'],
    [readHeader, '#define HP_MAX 5\n'],
    [readHeader, '/* Two. */\nvoid one(void);\nvoid two(void);\n'],
    [readHeader, 'struct box {\n  int one, two;\n};\n']
  ])('is not made with a form that its reader does not know (%#)', (read, source) => {
    expect(() => read(source)).toThrow('cannot read this declaration')
  })

  it.each([
    ['Box.size', 'class Box:\n    def __init__(self):\n        self._own, self.size = 1, 2\n'],
    ['Box.fetch', 'class Box:\n    async def fetch(self):\n        pass\n'],
    ['LIMIT', '__all__ = ["LIMIT"]\nLIMIT = 5\n']
  ])('is not made if it would miss %s in Python', (name, source) => {
    expect(() => checkPythonNames(source)).toThrow(`would miss ${name}:`)
  })
})
