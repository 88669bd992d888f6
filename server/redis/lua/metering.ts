/**
 * Adds a counter to a WebAssembly module, so that its host can stop any computation in it.
 *
 * Code can run for a long time only by looping, by calling functions, or by copying or filling memory. So
 * each loop iteration and each function call first subtracts one step from the counter, and a copy subtracts
 * steps for its bytes. At zero the code calls the host, which may throw, and refills the counter. This covers
 * Lua's interpreter, compiler, garbage collector and library, without any knowledge of them.
 */

const GLOBAL_SECTION = 6
const CODE_SECTION = 10
const HEADER_BYTES = 8
/** Instructions, as in the specification of WebAssembly, section 5.4. */
const LOOP = 0x03
const IF = 0x04
const END = 0x0b
const BR_IF = 0x0d
const BR_TABLE = 0x0e
const CALL = 0x10
const DROP = 0x1a
const GLOBAL_GET = 0x23
const GLOBAL_SET = 0x24
const I32_CONST = 0x41
const F32_CONST = 0x43
const F64_CONST = 0x44
const I32_LE_S = 0x4c
const I32_ADD = 0x6a
const I32_SUB = 0x6b
const I32_DIV_U = 0x6e
/** This opcode is followed by a second one. Those up to `LAST_CONVERSION` turn a float into an integer. */
const PREFIX = 0xfc
const LAST_CONVERSION = 7
const MEMORY_COPY = 10
const MEMORY_FILL = 11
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

export interface Metering {
  /** An imported function that has no parameters and one result, which is ignored. */
  readonly hostFunctionIndex: number
  /** The host's function is called once for this many steps. */
  readonly stepsPerCall: number
  /** This many copied or filled bytes count as one step. */
  readonly bytesPerStep: number
}

/** The instructions that are inserted for a loop iteration or a call, and before a copy or a fill. */
interface MeterCode {
  readonly step: Uint8Array
  readonly copy: Uint8Array
}

/**
 * Returns a copy of a WebAssembly module that counts its loop iterations, function calls and copied bytes.
 *
 * @throws the module has an instruction that is not known here.
 */
export function addWasmMetering(module: Uint8Array, metering: Metering): Uint8Array {
  const reader = new Reader(module)
  const parts = [reader.bytes(HEADER_BYTES)]
  let globalCount = 0
  while (!reader.isAtEnd) {
    const id = reader.byte()
    const section = new Reader(reader.bytes(reader.integer()))
    let body = section.rest()
    if (id === GLOBAL_SECTION) {
      // Two globals are added at the end: the counter, and the length of a copy. Both start at 1.
      globalCount = section.integer()
      const global = Uint8Array.of(I32, MUTABLE, I32_CONST, 1, END)
      body = Buffer.concat([Uint8Array.from(encodeLeb128(globalCount + 2)), section.rest(), global, global])
    } else if (id === CODE_SECTION) body = meteredFunctions(section, meterCode(globalCount, metering))
    parts.push(Uint8Array.of(id, ...encodeLeb128(body.length)), body)
  }
  return Buffer.concat(parts)
}

function meterCode(counterIndex: number, metering: Metering): MeterCode {
  const [counter, length] = [encodeLeb128(counterIndex), encodeLeb128(counterIndex + 1)]
  const change = (operator: number, by: number[]) =>
    [GLOBAL_GET, counter, by, operator, GLOBAL_SET, counter].flat()
  const isSpent = [GLOBAL_GET, counter, constant(0), I32_LE_S].flat()
  const refill = [
    [CALL, ...encodeLeb128(metering.hostFunctionIndex), DROP],
    change(I32_ADD, constant(metering.stepsPerCall)),
  ].flat()
  // `counter -= steps; while (counter <= 0) { hostFunction(); counter += stepsPerCall }`
  const spend = (steps: number[]) =>
    [
      change(I32_SUB, steps),
      isSpent,
      IF,
      NO_RESULT,
      LOOP,
      NO_RESULT,
      refill,
      isSpent,
      BR_IF,
      0,
      END,
      END,
    ].flat()
  // The length is the last operand of a copy or a fill. It is taken from the stack, and put back.
  const stepsOfCopy = [GLOBAL_GET, length, constant(metering.bytesPerStep), I32_DIV_U].flat()
  return {
    step: Uint8Array.from(spend(constant(1))),
    copy: Uint8Array.from([GLOBAL_SET, length, GLOBAL_GET, length, spend(stepsOfCopy)].flat()),
  }
}

/** Returns the instruction that pushes a number, which must not be negative. */
function constant(number: number): number[] {
  // The operand is signed. So the second highest bit of its last byte is the sign, and must be clear.
  const encode = (rest: number): number[] =>
    rest < 64 ? [rest] : [(rest & 127) | 128, ...encode(rest >>> 7)]
  return [I32_CONST, ...encode(number)]
}

function meteredFunctions(section: Reader, code: MeterCode): Uint8Array {
  const count = section.integer()
  const parts: Uint8Array[] = [Uint8Array.from(encodeLeb128(count))]
  for (let i = 0; i < count; i++) {
    const body = meteredFunction(section.bytes(section.integer()), code)
    parts.push(Uint8Array.from(encodeLeb128(body.length)), body)
  }
  return Buffer.concat(parts)
}

/** Inserts `code` at the start of a function's body and of each of its loops, and before each copy or fill. */
function meteredFunction(body: Uint8Array, code: MeterCode): Uint8Array {
  const reader = new Reader(body)
  // Each group of local variables has a count and a type.
  reader.skipIntegers(2 * reader.integer())
  const parts: Uint8Array[] = []
  let copied = 0
  const insert = (at: number, instructions: Uint8Array) => {
    parts.push(body.subarray(copied, at), instructions)
    copied = at
  }
  insert(reader.at, code.step)
  while (!reader.isAtEnd) {
    const start = reader.at
    const kind = skipInstruction(reader)
    if (kind === 'loop') insert(reader.at, code.step)
    else if (kind === 'copy') insert(start, code.copy)
  }
  return Buffer.concat([...parts, body.subarray(copied)])
}

function skipInstruction(reader: Reader): 'loop' | 'copy' | 'other' {
  const opcode = reader.byte()
  if (opcode === PREFIX) return skipPrefixedInstruction(reader)
  const operands = OPERAND_COUNTS[opcode]
  if (operands !== undefined) reader.skipIntegers(operands)
  else if (opcode === BR_TABLE) reader.skipIntegers(reader.integer() + 1)
  else if (opcode === F32_CONST) reader.bytes(4)
  else if (opcode === F64_CONST) reader.bytes(8)
  else throw new Error(`the instruction 0x${opcode.toString(16)} of WebAssembly cannot be metered`)
  return opcode === LOOP ? 'loop' : 'other'
}

function skipPrefixedInstruction(reader: Reader): 'copy' | 'other' {
  const opcode = reader.integer()
  if (opcode <= LAST_CONVERSION) return 'other'
  if (opcode === MEMORY_COPY) reader.skipIntegers(2)
  else if (opcode === MEMORY_FILL) reader.skipIntegers(1)
  else throw new Error(`the instruction 0xfc ${opcode} of WebAssembly cannot be metered`)
  return 'copy'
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
