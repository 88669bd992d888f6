import { mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Opens a new file that has no name, so that no copy of the data stays on disk, even after a kill. */
export function openTempFile(): number {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-'))
  try {
    return openSync(join(directory, 'data'), 'wx+', 0o600)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Copies a stream into a temporary file, so that it can be read twice. Returns the open file. */
export async function spoolToTempFile(chunks: AsyncIterable<Buffer>): Promise<number> {
  const fd = withTempDirAdvice(openTempFile)
  for await (const chunk of chunks) withTempDirAdvice(() => writeFileSync(fd, chunk))
  return fd
}

function withTempDirAdvice<Result>(work: () => Result): Result {
  try {
    return work()
  } catch (error) {
    const advice = 'TMPDIR names another directory; nothing was stored'
    throw new Error(`the input cannot be kept in ${tmpdir()}: ${(error as Error).message}; ${advice}`)
  }
}
