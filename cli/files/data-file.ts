/** Opens a file of data, which may be compressed, so that it can be read as a stream. */
import { createReadStream } from 'node:fs'
import { pipeline, Readable } from 'node:stream'
import { createGunzip, createZstdDecompress } from 'node:zlib'
import { type ImportInputStream, openImportInput, peek } from './input.ts'

/** An input whose `first` and `chunks` are decompressed. `file` still describes what is on the disk. */
export interface DataFile extends ImportInputStream {
  /** The extension in lower case, without that of a compression: `.csv` for `A.CSV.gz`. It may be empty. */
  readonly extension: string
  readonly isCompressed: boolean
  /** Reads the content once more from its start. It is null unless the input is a regular file. */
  readonly readAgain: (() => AsyncIterable<Buffer>) | null
}

const COMPRESSIONS = [
  { name: 'gzip', signature: /^1f8b/, create: createGunzip },
  // A file of pzstd begins with a frame that holds no content.
  { name: 'zstd', signature: /^(28b52ffd|5.2a4d18)/, create: createZstdDecompress },
] as const
const SIGNATURE_BYTES = 4

/** Opens a file, or standard input if `path` is `-`, and reads at least `peekBytes` bytes into `first`. */
export async function openDataFile(path: string, peekBytes: number): Promise<DataFile> {
  const input = await openImportInput(path, SIGNATURE_BYTES)
  const start = input.first.toString('hex', 0, SIGNATURE_BYTES)
  const compression = COMPRESSIONS.find(({ signature }) => signature.test(start))
  const contentOf = (chunks: AsyncIterable<Buffer>) =>
    compression === undefined ? chunks : decompress(chunks, compression, input.name)
  const { file } = input
  return {
    ...input,
    ...(await peek(contentOf(input.chunks), (bytes) => bytes >= peekBytes)),
    extension: /(\.\w+?)(\.(gz|zst|zstd))?$/.exec(path.toLowerCase())?.[1] ?? '',
    isCompressed: compression !== undefined,
    readAgain: file && (() => contentOf(createReadStream('', { fd: file.fd, start: 0, autoClose: false }))),
  }
}

async function* decompress(
  chunks: AsyncIterable<Buffer>,
  compression: (typeof COMPRESSIONS)[number],
  name: string,
): AsyncGenerator<Buffer, void> {
  try {
    // The iteration reports an error of either stream.
    yield* pipeline(Readable.from(chunks), compression.create({ chunkSize: 64 * 1024 }), () => {})
  } catch (cause) {
    const problem = `${name} cannot be read as ${compression.name}, and may be cut off`
    throw new Error(`${problem}: ${(cause as Error).message}`, { cause })
  }
}
