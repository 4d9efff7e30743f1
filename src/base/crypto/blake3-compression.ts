/**
 * BLAKE3's compression function (section 2.2 of its specification), for four inputs at once. JavaScript has no vector
 * instructions, and takes four times as long. The function is therefore assembled here as WebAssembly, in which each
 * word of the state is a vector with one lane for each input. It has no branch or import, and sees only its own memory.
 *
 * A `Code` is a sequence of instructions for WebAssembly's stack machine: the operands come first, then the operation.
 */

export const LANES = 4
/** The size of a chaining value, which is eight words. */
export const VALUE_BYTES = 32

/**
 * All arguments but `stride` and `flags` are addresses. The lanes' chaining values follow each other at `value` and at
 * `into`, and their messages are `stride` bytes apart. Everything is read before anything is written.
 *
 * @param row words 8 to 14 of the initial state, as vectors
 */
export type Compress = (
  into: number,
  value: number,
  message: number,
  stride: number,
  row: number,
  flags: number
) => void

type Code = number[]

const [INTO, VALUE, MESSAGE, STRIDE, ROW, FLAGS] = [0, 1, 2, 3, 4, 5] as const
const PARAMETERS = 6
const ROUNDS = 7
const PERMUTATION = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8]
/** The columns of the state, and then its diagonals. */
const QUARTERS = [
  [0, 4, 8, 12],
  [1, 5, 9, 13],
  [2, 6, 10, 14],
  [3, 7, 11, 15],
  [0, 5, 10, 15],
  [1, 6, 11, 12],
  [2, 7, 8, 13],
  [3, 4, 9, 14]
] as const

const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index)
/** A number below 2 ** 20 in LEB128. With a fixed length, the signed and the unsigned form are the same. */
const leb = (value: number): Code => [(value & 127) | 128, ((value >> 7) & 127) | 128, value >> 14]

// The instructions, as section 5.4 of WebAssembly's specification encodes them.
const get = (local: number): Code => [0x20, local]
const set = (local: number, value: Code): Code => [...value, 0x21, local]
const constant = (value: number): Code => [0x41, ...leb(value)]
const addressOf = (base: number, lane: number, stride: Code): Code => [
  ...[...get(base), ...constant(lane), ...stride],
  ...[0x6c, 0x6a] // i32.mul, i32.add
]
const vector = (operation: number, ...operands: Code[]): Code => [...operands.flat(), 0xfd, ...leb(operation)]
const splat = (word: Code): Code => vector(0x11, word)
const or = (a: Code, b: Code): Code => vector(0x50, a, b)
const xor = (a: Code, b: Code): Code => vector(0x51, a, b)
const add = (a: Code, b: Code): Code => vector(0xae, a, b)
const shiftLeft = (a: Code, bits: number): Code => vector(0xab, a, constant(bits))
const shiftRight = (a: Code, bits: number): Code => vector(0xad, a, constant(bits))
const load = (address: Code, offset: number): Code => [...vector(0x00, address), 0, ...leb(offset)]
const loadLane = (address: Code, offset: number, lane: number, a: Code): Code => [
  ...vector(0x56, address, a),
  ...[0, ...leb(offset), lane]
]
const storeLane = (address: Code, offset: number, lane: number, a: Code): Code => [
  ...vector(0x5a, address, a),
  ...[0, ...leb(offset), lane]
]

// The local variables after the parameters hold the 16 words of the state, and the 16 of the message.
const v = (word: number): number => PARAMETERS + word
const m = (word: number): number => PARAMETERS + 16 + word

/** Loads one word of each lane's input. */
function gather(base: number, stride: Code, word: number): Code {
  const withLane = (rest: Code, lane: number) => loadLane(addressOf(base, lane, stride), 4 * word, lane, rest)
  return upTo(LANES).reduce(withLane, splat(constant(0)))
}

/** Sets `a` to `a ^ b`, rotated to the right. */
function xorAndRotate(a: number, b: number, bits: number): Code {
  return [...set(a, xor(get(a), get(b))), ...set(a, or(shiftRight(get(a), bits), shiftLeft(get(a), 32 - bits)))]
}

/** One half of the function G. */
function mix([a, b, c, d]: (typeof QUARTERS)[number], word: number, firstBits: number, secondBits: number): Code {
  return [
    ...set(v(a), add(add(get(v(a)), get(m(word))), get(v(b)))),
    ...xorAndRotate(v(d), v(a), firstBits),
    ...set(v(c), add(get(v(c)), get(v(d)))),
    ...xorAndRotate(v(b), v(c), secondBits)
  ]
}

function assembleFunction(): Code {
  const steps = [
    ...upTo(16).map((word) => set(m(word), gather(MESSAGE, get(STRIDE), word))),
    ...upTo(8).map((word) => set(v(word), gather(VALUE, constant(VALUE_BYTES), word))),
    ...upTo(7).map((word) => set(v(8 + word), load(get(ROW), 4 * LANES * word))),
    set(v(15), splat(get(FLAGS)))
  ]
  for (let round = 0, words = upTo(16); round < ROUNDS; round++, words = PERMUTATION.map((word) => words[word]!)) {
    for (const [at, quarter] of QUARTERS.entries()) {
      steps.push(mix(quarter, words[2 * at]!, 16, 12), mix(quarter, words[2 * at + 1]!, 8, 7))
    }
  }
  for (const word of upTo(8)) {
    steps.push(set(v(word), xor(get(v(word)), get(v(word + 8)))))
    for (const lane of upTo(LANES)) {
      steps.push(storeLane(addressOf(INTO, lane, constant(VALUE_BYTES)), 4 * word, lane, get(v(word))))
    }
  }
  return steps.flat()
}

/** Returns the function and its 64 KiB of memory. Throws if this process cannot run WebAssembly with vectors. */
export function compileCompression(): { compress: Compress; memory: ArrayBuffer } {
  const [I32, V128, FUNCTION, END] = [0x7f, 0x7b, 0x60, 0x0b]
  const sized = (bytes: Code): Code => [...leb(bytes.length), ...bytes]
  const section = (id: number, ...entries: Code[]): Code => [id, ...sized([entries.length, ...entries.flat()])]
  const exported = (name: string, kind: number): Code => [...sized([...Buffer.from(name)]), kind, 0]
  const bytes = Uint8Array.from([
    ...Buffer.from('\0asm\x01\0\0\0'),
    ...section(1, [FUNCTION, ...sized(upTo(PARAMETERS).fill(I32)), 0]), // One type, without a result.
    ...section(3, [0]), // One function, of that type.
    ...section(5, [1, 1, 1]), // One memory, of exactly one page.
    ...section(7, exported('compress', 0), exported('memory', 2)),
    ...section(10, sized([1, 32, V128, ...assembleFunction(), END])) // The function's 32 variables, and its code.
  ])
  const { compress, memory } = new WebAssembly.Instance(new WebAssembly.Module(bytes)).exports
  return { compress: compress as Compress, memory: (memory as WebAssembly.Memory).buffer }
}
