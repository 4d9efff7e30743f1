// A stored value comes back as it was set, or `set` refuses it. Values are drawn as expressions of each language, and the
// language's own comparison judges what comes back.
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { FAILED, startCodeContract } from '../helpers/code-contract.ts'
import { ContractDriver } from '../helpers/library-suite.ts'
import { FIRST_SEED, IS_LONG } from '../helpers/long.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { writeTree } from '../helpers/trees.ts'
import { makeDir } from '../unit/contract/helpers.ts'

/** In a holder, `$1` and `$2` stand for further values. The library must take whatever is made of the first two lists alone. */
interface Grammar {
  leaves: string[]
  holders: string[]
  oddLeaves: string[]
  oddHolders: string[]
}

const list = (text: string): string[] => text.trim().split(/\s*(?:\n| \| )\s*/)

async function draw({ leaves, holders, oddLeaves, oddHolders }: Grammar, count: number) {
  const expression = (ends: string[], middles: string[], depth: number): fc.Arbitrary<string> => {
    if (depth === 0) return fc.constantFrom(...ends)
    const part = fc.oneof(fc.constantFrom(...ends), expression(ends, middles, depth - 1))
    return fc
      .tuple(fc.constantFrom(...middles), part, part)
      .map(([holder, ...parts]) => holder.replace(/\$([12])/g, (_, number) => parts[number - 1] as string))
  }
  const sample = (values: fc.Arbitrary<string>) =>
    fc.sample(values, { numRuns: IS_LONG ? 5 * count : count, seed: FIRST_SEED })
  const plain = [...leaves, ...(await sample(expression(leaves, holders, 3)))]
  // One odd part at a time, since a refusal of another would hide its loss.
  const parts = [
    ...oddLeaves,
    ...oddHolders.flatMap((holder) => leaves.slice(0, 3).map((leaf) => holder.replace(/\$[12]/g, leaf)))
  ]
  const odd = [...parts, ...(await sample(expression([...leaves, ...parts], [...holders, ...oddHolders], 2)))]
  return { plain, odd }
}

/** `answers` has true for a value that has come back, first for the plain ones. */
function expectSameOrRefused({ plain, odd }: { plain: string[]; odd: string[] }, answers: unknown[]): void {
  expect(answers).toHaveLength(plain.length + odd.length)
  expect(plain.filter((_, at) => answers[at] !== true)).toEqual([])
  const isRefusal = (answer: unknown) => answer === FAILED || answer === '! a text is not UTF-8'
  expect(odd.filter((_, at) => answers[plain.length + at] !== true && !isRefusal(answers[plain.length + at]))).toEqual(
    []
  )
}

const NODE: Grammar = {
  leaves: list(
    String.raw`1.5 | 'é\ud800"\r' | 2n ** 64n | null | true | 0 | -0 | 2 ** 60 | 5e-324 | 5n | '' | Buffer.from([0, 255]) | ({ type: 'Buffer', data: [1] })`
  ),
  holders: list(
    String.raw`[$1, $2] | [] | ({ a: $1, 7: $2 }) | ({ ['__proto__']: $1, 'x\n': $2 }) | ({ a: $1, b: undefined })`
  ),
  oddLeaves:
    list(`undefined | NaN | -Infinity | Symbol() | (() => 1) | new Date(0) | /a/ | new Error('a') | Object(1) | Object(1n)
    new Uint8Array(1) | new Float16Array(1) | new ArrayBuffer(1) | new URL('a:b') | Temporal.PlainDate.from('2030-01-01')
    Temporal.Duration.from('PT1H') | JSON.rawJSON('1.10') | 'a'.match(/a/) | Array(1) | new WeakRef({}) | new DisposableStack()`),
  oddHolders: list(`new Map([[1, $1]]) | new Set([$1]) | [$1].values() | Promise.resolve($1) | ({ [Symbol()]: $1 })
    Object.assign([$1], { a: $2 }) | (class extends Array {}).of($1) | new (class { a = $1 })() | Object.create({ a: $1 })
    ({ a: $1, method() {} }) | ({ a: $1, b: Symbol() }) | ({ toJSON: () => $1 }) | ({ get a() { return $1 } })`)
}
/** Unlike `isDeepStrictEqual`, this takes -0 for 0 and an undefined member for a missing one, as `===` does. */
const NODE_HEAD = `function isSame(a, b) {
  if (a !== Object(a) || b !== Object(b)) return a === b
  const keys = [a, b].flatMap((each) => Reflect.ownKeys({ ...each }))
  return Object.getPrototypeOf(a) === Object.getPrototypeOf(b) && keys.every((key) => isSame(a[key], b[key]))
}
console.error = () => {}`

const PYTHON: Grammar = {
  leaves: list(String.raw`1.5 | "é\ud800\"\\ud83d" | 2**64 | None | True | 0 | -0.0 | 1e22 | 5e-324 | 1.0 | ""`),
  holders: list('[$1, $2] | [] | ($1,) | {"b": $1, "7": $2} | frozendict(a=$1)'),
  oddLeaves:
    list(String.raw`float("nan") | float("-inf") | 1j | b"a" | bytearray(1) | range(2) | "\ud83d\ude00" | object() | len | ...
    decimal.Decimal(1) | datetime.date.min | http.HTTPStatus.OK | http.HTTPMethod.GET | re.I | t"a" | sentinel("A") | 10**4300
    type("Text", (str,), {})("a") | type("Real", (float,), {})(1)`),
  oddHolders:
    list(`{1: $1} | {None: $1} | {1.5: $1} | {True: $1} | {http.HTTPMethod.GET: $1} | frozendict({1: $1}) | frozenset([1])
    collections.OrderedDict(b=$1, a=$2) | collections.defaultdict(list, a=$1) | collections.Counter(a=$1) | collections.deque([$1])
    collections.namedtuple("Pair", "a b")($1, $2) | types.SimpleNamespace(a=$1) | iter([$1]) | type("Row", (list,), {})([$1])`)
}
/** The manual says that a tuple comes back as a list. A frozendict is equal to its dict. */
const PYTHON_HEAD = `import collections, datetime, decimal, http, re, types
def is_same(a, b):
    if {tuple: list, frozendict: dict}.get(type(a), type(a)) is not type(b): return False
    if type(b) is list: return len(a) == len(b) and all(map(is_same, a, b))
    if type(b) is dict: return is_same(sorted(a, key=str), sorted(b)) and all(is_same(a[key], b[key]) for key in b)
    return repr(a) == repr(b)`

const GO: Grammar = {
  leaves:
    list(String.raw`1.5 | "é<\ufffd{}" | uint64(1<<64 - 1) | true | float32(0.1) | int8(-1) | []byte{0, 255} | [2]byte{1, 2}
    time.Unix(5, 6).UTC() | big.NewInt(7) | netip.MustParseAddr("::1") | struct{}{} | []int(nil)
    struct{ A any; B error }{A: []any{"a", 1.5}} | reading{time.Second}`),
  holders: list(
    'slice($1) | array($1) | named($1) | numbered($1) | pair($1, $2) | embedding($1, $2) | tagged($1) | unset($1)'
  ),
  oddLeaves: list(
    String.raw`math.NaN() | 1i | "\xff" | errors.New("a") | *big.NewInt(7) | make(chan int) | map[string]int{"\xff": 1}
    struct{ A interface{ String() string } }{time.Second} | []error{hp.Refusal("a")}
    struct{ A any }{[]byte{1}} | struct{ A any }{[]any{[]byte{1}}}`
  ),
  oddHolders: list(
    `private($1, $2) | shadowed($1, $2) | ambiguous($1, $2) | twice($1, $2) | dated($1) | overlaid($1, $2) | anonymous($1) | pointing($1)`
  )
}
const goProgram = (values: string[]): string => `package main
import ("contract/hp"; "errors"; "math"; "math/big"; "net/netip"; "reflect"; "sync"; "time")
type Left[T any] struct{ A T }
type Right[T any] struct{ A T }
type lower[T any] struct{ A T }
type amount int
func slice[T any](a T) []T { return []T{a, a} }
func array[T any](a T) [1]T { return [1]T{a} }
func named[T any](a T) map[string]T { return map[string]T{"a": a} }
func numbered[T any](a T) map[int]T { return map[int]T{-7: a} }
func pair[T, U any](a T, b U) (v struct{ A T; B U }) { v.A, v.B = a, b; return }
func embedding[T, U any](a T, b U) (v struct{ lower[T]; B U }) { v.A, v.B = a, b; return }
func tagged[T any](a T) (v struct{ A T "json:\\"b,omitzero\\""; More Left[T] "json:\\",embed\\"" }) { v.A, v.More.A = a, a; return }
func unset[T any](a T) (v struct{ *sync.Mutex; A T; cache T }) { v.A = a; return }
func private[T, U any](a T, b U) (v struct{ A T; b U }) { v.A, v.b = a, b; return }
func shadowed[T, U any](a T, b U) (v struct{ Left[T]; A U }) { v.Left.A, v.A = a, b; return }
func ambiguous[T, U any](a T, b U) (v struct{ Left[T]; Right[U]; C int }) { v.Left.A, v.Right.A = a, b; return }
func twice[T, U any](a T, b U) (v struct{ A T; B U "json:\\"A\\"" }) { v.A, v.B = a, b; return }
func dated[T any](a T) (v struct{ time.Time; A T }) { v.Time, v.A = time.Unix(5, 0).UTC(), a; return }
func overlaid[T, U any](a T, b U) (v struct{ A T; B int; Rest map[string]U "json:\\",embed\\"" }) { v.A, v.Rest = a, map[string]U{"A": b}; return }
func anonymous[T any](a T) (v struct{ amount; A T }) { v.amount, v.A = 1, a; return }
func pointing[T any](a T) (v struct{ *lower[T] }) { v.lower = &lower[T]{a}; return }
type reading struct{ A interface{ String() string } }
func (r *reading) UnmarshalJSON([]byte) error { r.A = time.Second; return nil }
var values = []any{
${values.join(',\n')},
}
func main() {
	hp.Serve(func(request *hp.Request, ledger *hp.Ledger) (_ any, err error) {
		var at int
		request.JSON(&at)
		if at < 0 { ledger.State.Set("a", make([]byte, hp.MaxValueBytes)) }
		ledger.State.Set("a", values[at])
		// A value that Set has taken must not fail in Get.
		defer func() { if recover() != nil { err = hp.Refusal("Get has failed") } }()
		back := reflect.New(reflect.TypeOf(values[at]))
		return ledger.State.Get("a", back.Interface()) && reflect.DeepEqual(back.Elem().Interface(), values[at]), nil
	})
}`

const TOO_LARGE = '! the value is too large to store: its JSON may have at most 16777216 bytes'

describe('a stored value comes back as it was set, or is refused, also for its size', () => {
  it('in Node.js', async () => {
    const contract = startCodeContract({ language: 'node', interpreter: [process.execPath], head: NODE_HEAD })
    const drawn = await draw(NODE, 200)
    const store = (value: string) =>
      `const v = ${value}; ledger.state.set('a', v); return isSame(v, ledger.state.get('a'))`
    expectSameOrRefused(drawn, await contract.run(...[...drawn.plain, ...drawn.odd].map(store)))
    const hooked = `BigInt.prototype.toJSON = () => '1'; try { ${store('[1n]')} } finally { delete BigInt.prototype.toJSON }`
    const answers = await contract.run(store("'é'.repeat(2 ** 23)"), store("'a'.repeat(2 ** 24 - 2)"), hooked)
    expect(answers).toEqual([TOO_LARGE, true, FAILED])
  })

  it('in Python', needsLanguage('python'), async () => {
    const contract = startCodeContract({ language: 'python', interpreter: ['python3', '-B'], head: PYTHON_HEAD })
    const drawn = await draw(PYTHON, 200)
    const store = (value: string) => `v = ${value}; ledger.state.set("a", v); return is_same(v, ledger.state.get("a"))`
    expectSameOrRefused(drawn, await contract.run(...[...drawn.plain, ...drawn.odd].map(store)))
    expect(await contract.run(store('"é" * 2**23'))).toEqual([TOO_LARGE])
  })

  it('in Go', { ...needsLanguage('go'), timeout: 300_000 }, async () => {
    const drawn = await draw(GO, 40)
    const values = [...drawn.plain, ...drawn.odd]
    const read = (path: string) => fs.readFileSync(join(PACKAGE_DIR, path), 'utf8')
    const files = {
      'go.mod': read('templates/go/go.mod'),
      'hp/hp.go': read('dist/sdk/hp.go'),
      'main.go': goProgram(values)
    }
    const dir = writeTree(makeDir(), files)
    fs.mkdirSync(join(dir, 'state'))
    await promisify(execFile)('go', ['build', '-buildvcs=false', '-o', 'contract'], { cwd: dir })
    const contract = new ContractDriver(dir, ['./contract'], false)
    expectSameOrRefused(drawn, await contract.run([...values.keys()]))
    expect(await contract.run([-1])).toEqual([TOO_LARGE])
  })
})
