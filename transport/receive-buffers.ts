/**
 * Memory that is reused for incoming bytes, if the receiver only borrows its payloads (`borrowsPayloads`). All
 * connections of a thread share this memory, so an idle connection holds none.
 */
import type { OnReadOpts } from 'node:net'
import type { FrameBufferPool } from '../protocol/frame.ts'
import { isDeno } from './deno-certificates.ts'

/** The size of one read. It equals the default of Node.js. */
const READ_BYTES = 64 * 1024
const FREE_BUFFERS_MAX = 8

let readBuffer: Uint8Array | null = null

/**
 * Returns the options with which a socket reads into the shared buffer. A chunk is valid only until `onChunk`
 * returns. Sockets can share the buffer because Node.js fills it just before that call. We do not rely on
 * that under Deno and Bun, whose sockets therefore emit `data` with new memory as usual.
 */
export function sharedReadOptions(onChunk: (chunk: Uint8Array) => void): { onread?: OnReadOpts } {
  if (isDeno() || 'bun' in process.versions) return {}
  readBuffer ??= new Uint8Array(READ_BYTES)
  const callback = (bytes: number, buffer: Uint8Array) => {
    onChunk(buffer.subarray(0, bytes))
    return true // false would pause the socket
  }
  return { onread: { buffer: readBuffer, callback } }
}

/** The references are weak, so that a burst of large replies does not cost memory for ever. */
const freeBuffers: WeakRef<ArrayBufferLike>[] = []

/** The buffers in which payloads that arrive in several chunks are joined. */
export const sharedFrameBuffers: FrameBufferPool = {
  take(bytes) {
    const free = freeBuffers.pop()?.deref()
    return free !== undefined && free.byteLength >= bytes ? new Uint8Array(free) : new Uint8Array(bytes)
  },
  release({ buffer }) {
    if (freeBuffers.length < FREE_BUFFERS_MAX) freeBuffers.push(new WeakRef(buffer))
  },
}
