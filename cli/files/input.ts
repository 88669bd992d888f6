/** The input of `import` and `restore`: a file, a pipe or standard input. */
import { createReadStream, fstatSync, openSync } from 'node:fs'
import type { Readable } from 'node:stream'

export interface ImportInputStream {
  /** Names the input in messages: its path, or `standard input`. */
  readonly name: string
  /** The open file and its size, or null if the input is a stream that can be read only once. */
  readonly file: { readonly fd: number; readonly bytes: number } | null
  /**
   * The first bytes, from which the format is detected. There are fewer than requested only if the input is
   * shorter.
   */
  readonly first: Buffer
  /** The whole input, including the bytes of `first`. */
  readonly chunks: AsyncIterable<Buffer>
  /** Stops reading. `chunks` then fails. */
  close(): void
}

/** Opens a file, or standard input if `path` is `-`, and reads at least `peekBytes` bytes into `first`. */
export async function openImportInput(path: string, peekBytes: number): Promise<ImportInputStream> {
  const start = async (stream: Readable) => ({
    ...(await peek(stream, (bytes) => bytes >= peekBytes)),
    close: () => void stream.destroy(),
  })
  // /dev/stdin cannot be opened if it is a socket, as in a process that Node.js or sshd has started.
  if (path === '-' || path === '/dev/stdin')
    return { name: 'standard input', file: null, ...(await start(process.stdin)) }
  const fd = openSync(path, 'r')
  const stat = fstatSync(fd)
  if (stat.isDirectory()) throw new Error(`${path} is a directory; name a file`)
  const file = stat.isFile() ? { fd, bytes: stat.size } : null
  return { name: path, file, ...(await start(createReadStream(path, { fd, autoClose: false }))) }
}

/**
 * Reads the beginning of a stream, and keeps it, so that `chunks` still yields all of it.
 * @param isEnough - gets the number of bytes so far, and the latest chunk.
 */
export async function peek(
  stream: AsyncIterable<Buffer>,
  isEnough: (bytes: number, chunk: Buffer) => boolean,
): Promise<Pick<ImportInputStream, 'first' | 'chunks'>> {
  const rest = stream[Symbol.asyncIterator]()
  const parts: Buffer[] = []
  for (let bytes = 0; ;) {
    const next = await rest.next()
    if (next.done === true) break
    parts.push(next.value)
    bytes += next.value.length
    if (isEnough(bytes, next.value)) break
  }
  async function* chunks(): AsyncGenerator<Buffer, void> {
    yield* parts.splice(0)
    yield* { [Symbol.asyncIterator]: () => rest }
  }
  return { first: Buffer.concat(parts), chunks: chunks() }
}
