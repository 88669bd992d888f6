/**
 * Mixes the bits of a number, so that similar inputs give very different results. It is the finalizer of
 * MurmurHash3.
 *
 * @returns 0 to 2^32 - 1.
 */
export function mixBits(number: number): number {
  let bits = number
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b)
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35)
  return (bits ^ (bits >>> 16)) >>> 0
}
