/**
 * Adds a counter to a WebAssembly module, so that its host can stop any computation in it.
 *
 * Code can run for a long time only by looping or by calling functions. So each loop iteration and each
 * function call first decrements the counter. At zero it calls the host, which either throws or returns the
 * next count. This covers Lua's interpreter, compiler, garbage collector and library, without any knowledge
 * of them.
 */

const GLOBAL_SECTION = 6
const CODE_SECTION = 10
const HEADER_BYTES = 8
/** Instructions, as in the specification of WebAssembly, section 5.4. */
const LOOP = 0x03
const IF = 0x04
const END = 0x0b
const BR_TABLE = 0x0e
const CALL = 0x10
const GLOBAL_GET = 0x23
const GLOBAL_SET = 0x24
const I32_CONST = 0x41
const F32_CONST = 0x43
const F64_CONST = 0x44
const I32_EQZ = 0x45
const I32_SUB = 0x6b
/** Other codes of the binary format. */
const I32 = 0x7f
const MUTABLE = 1
const NO_RESULT = 0x40

/** The instructions that Lua's module may have: first opcode, last opcode, and number of integer operands. */
const OPERANDS: readonly (readonly [first: number, last: number, operands: number])[] = [
  [0x00, 0x01, 0], // unreachable, nop
  [0x02, 0x04, 1], // block, loop, if
  [0x05, 0x05, 0], // else
  [0x0b, 0x0b, 0], // end
  [0x0c, 0x0d, 1], // br, br_if
  [0x0f, 0x0f, 0], // return
  [0x10, 0x10, 1], // call
  [0x11, 0x11, 2], // call_indirect
  [0x1a, 0x1b, 0], // drop, select
  [0x20, 0x24, 1], // local and global variables
  [0x28, 0x3e, 2], // loads and stores
  [0x3f, 0x42, 1], // memory.size, memory.grow, integer constants
  [0x45, 0xc4, 0], // comparisons, arithmetic and conversions
]
const OPERAND_COUNTS = Array.from(
  { length: 256 },
  (_, opcode) => OPERANDS.find(([first, last]) => opcode >= first && opcode <= last)?.[2],
)

/**
 * Returns a copy of a WebAssembly module that counts its loop iterations and function calls.
 *
 * @param hostFunctionIndex - an imported function that has no parameters and returns a positive integer.
 * @throws the module has an instruction that is not known here, such as one that copies a large block of
 * memory.
 */
export function addWasmMetering(module: Uint8Array, hostFunctionIndex: number): Uint8Array {
  const reader = new Reader(module)
  const parts = [reader.bytes(HEADER_BYTES)]
  let counterIndex = 0
  while (!reader.isAtEnd) {
    const id = reader.byte()
    const section = new Reader(reader.bytes(reader.integer()))
    let body = section.rest()
    if (id === GLOBAL_SECTION) {
      // The counter is a new last global, so its index is the old number of globals. It starts at 1.
      counterIndex = section.integer()
      const global = Uint8Array.of(I32, MUTABLE, I32_CONST, 1, END)
      body = Buffer.concat([Uint8Array.from(encodeLeb128(counterIndex + 1)), section.rest(), global])
    } else if (id === CODE_SECTION)
      body = meteredFunctions(section, countDown(counterIndex, hostFunctionIndex))
    parts.push(Uint8Array.of(id, ...encodeLeb128(body.length)), body)
  }
  return Buffer.concat(parts)
}

/** Returns the code of `if (--counter === 0) counter = hostFunction()`. */
function countDown(counterIndex: number, hostFunctionIndex: number): Uint8Array {
  const get = [GLOBAL_GET, ...encodeLeb128(counterIndex)]
  const set = [GLOBAL_SET, ...encodeLeb128(counterIndex)]
  const decrement = [...get, I32_CONST, 1, I32_SUB, ...set]
  return Uint8Array.from([
    ...decrement,
    ...get,
    I32_EQZ,
    IF,
    NO_RESULT,
    CALL,
    ...encodeLeb128(hostFunctionIndex),
    ...set,
    END,
  ])
}

function meteredFunctions(section: Reader, countDownCode: Uint8Array): Uint8Array {
  const count = section.integer()
  const parts: Uint8Array[] = [Uint8Array.from(encodeLeb128(count))]
  for (let i = 0; i < count; i++) {
    const body = meteredFunction(section.bytes(section.integer()), countDownCode)
    parts.push(Uint8Array.from(encodeLeb128(body.length)), body)
  }
  return Buffer.concat(parts)
}

/** Inserts `countDownCode` at the start of a function's body, and at the start of each of its loops. */
function meteredFunction(body: Uint8Array, countDownCode: Uint8Array): Uint8Array {
  const reader = new Reader(body)
  // Each group of local variables has a count and a type.
  reader.skipIntegers(2 * reader.integer())
  const parts = [body.subarray(0, reader.at), countDownCode]
  let copied = reader.at
  while (!reader.isAtEnd) {
    if (skipInstruction(reader) !== LOOP) continue
    parts.push(body.subarray(copied, reader.at), countDownCode)
    copied = reader.at
  }
  return Buffer.concat([...parts, body.subarray(copied)])
}

/** @returns the opcode of the instruction. */
function skipInstruction(reader: Reader): number {
  const opcode = reader.byte()
  const operands = OPERAND_COUNTS[opcode]
  if (operands !== undefined) reader.skipIntegers(operands)
  else if (opcode === BR_TABLE) reader.skipIntegers(reader.integer() + 1)
  else if (opcode === F32_CONST) reader.bytes(4)
  else if (opcode === F64_CONST) reader.bytes(8)
  else throw new Error(`the instruction 0x${opcode.toString(16)} of WebAssembly cannot be metered`)
  return opcode
}

class Reader {
  at = 0
  readonly #bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.at >= this.#bytes.length
  }

  byte(): number {
    return this.#bytes[this.at++] ?? 0
  }

  bytes(count: number): Uint8Array {
    this.at += count
    return this.#bytes.subarray(this.at - count, this.at)
  }

  /** Returns the remaining bytes without consuming them. */
  rest(): Uint8Array {
    return this.#bytes.subarray(this.at)
  }

  /** Reads an unsigned integer in LEB128 (see `encodeLeb128`). */
  integer(): number {
    const byte = this.byte()
    return byte < 128 ? byte : byte - 128 + 128 * this.integer()
  }

  skipIntegers(count: number): void {
    for (let left = count; left > 0;) if (this.byte() < 128) left--
  }
}

/** Encodes a number with seven bits per byte, the lowest first. The high bit says that more bytes follow. */
export function encodeLeb128(number: number): number[] {
  return number < 128 ? [number] : [(number & 127) | 128, ...encodeLeb128(number >>> 7)]
}
