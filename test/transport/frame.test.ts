import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  decodeHello,
  encodeFrame,
  encodeHello,
  FrameError,
  FrameSplitter,
  HANDSHAKE_FRAME_BYTES_MAX,
} from '../../protocol/frame.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'

const PAYLOAD_BYTES_MAX = 40
const anyPayloads = fc.array(fc.uint8Array({ maxLength: PAYLOAD_BYTES_MAX }), { maxLength: 12 })
const anyCutPositions = fc.array(fc.nat(1000), { maxLength: 30 })

/** Feeds the chunks to the splitter, and returns all complete payloads. */
function split(splitter: FrameSplitter, chunks: readonly Uint8Array[]): Uint8Array[] {
  const payloads: Uint8Array[] = []
  for (const chunk of chunks) {
    splitter.push(chunk)
    for (let payload = splitter.next(); payload !== null; payload = splitter.next()) payloads.push(payload)
  }
  return payloads
}

/** Cuts the bytes into chunks. A position beyond the end wraps around. */
function cut(bytes: Uint8Array, at: readonly number[]): Uint8Array[] {
  const edges = [0, ...at.map((n) => n % (bytes.length + 1)).sort((a, b) => a - b), bytes.length]
  return edges.slice(1).map((edge, index) => bytes.subarray(edges[index], edge))
}

describe('FrameSplitter', () => {
  test('finds the same payloads wherever the stream is cut', async () => {
    await fc.assert(
      fc.property(anyPayloads, anyCutPositions, (sent, cuts) => {
        const stream = new Uint8Array(Buffer.concat(sent.map(encodeFrame)))
        expect(split(new FrameSplitter(PAYLOAD_BYTES_MAX), cut(stream, cuts))).toEqual(sent)
      }),
    )
  })

  test('reads no chunk or pooled buffer after it has finished with it, and returns each buffer to the pool', async () => {
    // Each chunk and each returned buffer is overwritten with this byte, so a late read corrupts a payload.
    const GARBAGE = 0xaa
    let lentInAllRuns = 0
    await fc.assert(
      fc.property(anyPayloads, anyCutPositions, (sent, cuts) => {
        let lentCount = 0
        const splitter = new FrameSplitter(PAYLOAD_BYTES_MAX, {
          take(bytes) {
            lentCount++
            lentInAllRuns++
            // A pool may lend more bytes than were asked for.
            return new Uint8Array(bytes + 3).fill(GARBAGE)
          },
          release(buffer) {
            lentCount--
            buffer.fill(GARBAGE)
          },
        })
        const copies: Uint8Array[] = []
        for (const chunk of cut(new Uint8Array(Buffer.concat(sent.map(encodeFrame))), cuts)) {
          splitter.push(chunk)
          for (let payload = splitter.next(); payload !== null; payload = splitter.next())
            copies.push(payload.slice())
          chunk.fill(GARBAGE)
        }
        expect({ copies, lentCount }).toEqual({ copies: sent, lentCount: 0 })
      }),
    )
    expect(lentInAllRuns, 'the pool was used').toBeGreaterThan(0)
  })

  test('joins a long payload from many chunks', () => {
    const payload = new Uint8Array(5_000_000).map((_, n) => n * 7)
    const stream = encodeFrame(payload)
    const chunkBytes = Math.ceil(stream.length / 100)
    const chunks = Array.from({ length: 100 }, (_, n) =>
      stream.subarray(n * chunkBytes, (n + 1) * chunkBytes),
    )
    const [joined] = split(new FrameSplitter(payload.length), chunks)
    expect(Buffer.compare(joined ?? new Uint8Array(), payload)).toBe(0)
  })

  test('refuses a length above the limit before any of the payload has come', () => {
    // A frame begins with the length of its payload, in four big-endian bytes.
    expect(() => split(new FrameSplitter(10), [Uint8Array.of(0, 0, 0, 11)])).toThrow(FrameError)
    expect(() => split(new FrameSplitter(10), [Uint8Array.of(255, 255, 255, 255)])).toThrow(FrameError)
    expect(split(new FrameSplitter(10), [Uint8Array.of(0, 0, 0, 10)])).toEqual([])
  })
})

describe('hello', () => {
  const hello = {
    from: 'n1',
    to: '',
    cluster: 'main',
    listens: true,
    auth: 'none',
    versions: SUPPORTED_PROTOCOL_VERSIONS,
  } as const

  test('survives encoding and decoding', () => {
    expect(decodeHello(encodeHello(hello))).toEqual(hello)
  })

  test('fits into a handshake frame even with the longest names', () => {
    const longestName = 'x'.repeat(64)
    const encoded = encodeHello({ ...hello, from: longestName, to: longestName, cluster: longestName })
    expect(encoded.length).toBeLessThan(HANDSHAKE_FRAME_BYTES_MAX)
  })

  test('is refused if it is malformed', () => {
    const good = encodeHello(hello)
    // A hello that lacks only its last byte is valid, as the next test shows.
    for (let bytes = 0; bytes < good.length - 1; bytes++) {
      expect(() => decodeHello(good.subarray(0, bytes))).toThrow(FrameError)
    }
    expect(() => decodeHello(Uint8Array.of(...good, 0))).toThrow(/after its end/)
    // A hello begins with a magic number.
    expect(() => decodeHello(good.with(0, 0))).toThrow(/not a hello/)
  })

  test('from an old release, which names only one version, is decoded as a range of that version', () => {
    // An old hello lacks the last byte, which is the oldest version. Its version is where we have the newest.
    const [newestVersionOffset, version] = [4, 4]
    const old = encodeHello(hello).subarray(0, -1).with(newestVersionOffset, version)
    expect(decodeHello(old).versions).toEqual({ oldest: version, newest: version })
  })
})
