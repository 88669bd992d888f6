import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  fnvHash64,
  type Hash64,
  hashModulo,
  hashToDecimal,
  ycsbKeyName,
} from '../../../../workbench/compare/workload/fnv-hash.ts'

function hashOf(value: number): Hash64 {
  const hash = { high: 0, low: 0 }
  fnvHash64(value, hash)
  return hash
}

const asBigInt = ({ high, low }: Hash64) => (BigInt(high) << 32n) | BigInt(low)

const FNV_OFFSET_BASIS = 0xcbf29ce484222325n
const FNV_PRIME = 1099511628211n

/** A slow reference: FNV-1a of the eight bytes, lowest first. Like YCSB, it returns the absolute value. */
function slowHash(value: bigint): bigint {
  let hash = FNV_OFFSET_BASIS
  for (let i = 0n; i < 8n; i++) hash = BigInt.asUintN(64, (hash ^ ((value >> (8n * i)) & 0xffn)) * FNV_PRIME)
  const signed = BigInt.asIntN(64, hash)
  return signed < 0n ? -signed : signed
}

describe('FNV-1a of a number', () => {
  test('gives the keys of YCSB’s first records', () => {
    // These are the key names that the YCSB benchmark generates when its insert order is `hashed`.
    expect(ycsbKeyName(0)).toBe('user6284781860667377211')
    expect(ycsbKeyName(1)).toBe('user8517097267634966620')
    expect(ycsbKeyName(2)).toBe('user1820151046732198393')
  })

  test('agrees with the definition for any number', async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), (value) => {
        expect(asBigInt(hashOf(value))).toBe(slowHash(BigInt(value)))
        expect(hashToDecimal(hashOf(value))).toBe(slowHash(BigInt(value)).toString())
      }),
    )
  })

  test('has an exact remainder for any count up to 2^37, the limit of hashModulo', async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), fc.integer({ min: 1, max: 2 ** 37 }), (value, count) => {
        expect(hashModulo(hashOf(value), count)).toBe(Number(slowHash(BigInt(value)) % BigInt(count)))
      }),
    )
  })
})
