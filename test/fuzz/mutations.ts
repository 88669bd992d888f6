/** Mutations that corrupt valid bytes. */
import type { Rng } from '../../workbench/sim/kernel/rng.ts'

/** The requests that one connection sends, with the counts of valid and mutated ones. */
export interface Requests {
  readonly bytes: Uint8Array
  readonly right: number
  readonly mutated: number
}

/** Describes the format of the bytes, as far as a mutation needs it. */
interface Matter {
  /**
   * The header's length. The header is rarely mutated, because after a wrong header the server does not parse
   * the remaining bytes.
   */
  readonly headerBytes: number
  /** 32-bit numbers with which a mutation may overwrite four bytes. */
  readonly numbers: readonly number[]
  /** Other bytes in the same format, which a mutation may insert. */
  readonly other: Uint8Array
}

/** Applies one mutation. The given bytes may be overwritten. A longer or shorter result is a copy. */
export function changedOnce(
  rng: Rng,
  payload: Uint8Array,
  { headerBytes, numbers, other }: Matter,
): Uint8Array {
  const at = rng.between(Math.min(headerBytes, payload.length), payload.length)
  switch (rng.below(8)) {
    case 0: // changes a bit
      if (at < payload.length) payload[at] = (payload[at] ?? 0) ^ (1 << rng.below(8))
      return payload
    case 1: // changes a byte
      if (at < payload.length) payload[at] = rng.below(256)
      return payload
    case 2: // changes a length, a count or another number
    case 3:
      if (at + 4 <= payload.length) putInt(payload, at, rng.pick(numbers))
      return payload
    case 4: // cuts the bytes short, rarely inside the header
      return payload.slice(0, rng.chance(0.02) ? rng.below(headerBytes) : Math.max(headerBytes, at))
    case 5: // appends something
      return joined(payload, randomBytes(rng, rng.scale(1, 64)))
    case 6: // inserts a part of other bytes
      return joined(payload.slice(0, at), other.subarray(rng.below(other.length)), payload.slice(at))
    default: // repeats a part
      return joined(payload.slice(0, at), payload.slice(rng.between(0, at)))
  }
}

export const randomBytes = (rng: Rng, count: number): Uint8Array =>
  Uint8Array.from({ length: count }, () => rng.below(256))

export function putInt(bytes: Uint8Array, at: number, value: number): void {
  if (at + 4 > bytes.length) return
  new DataView(bytes.buffer, bytes.byteOffset).setInt32(at, value | 0)
}

export function joined(...parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
  }
  return bytes
}
