import { mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * Creates a temporary file, and returns its descriptor. The file is unlinked at once, so that no copy of the
 * data stays on disk, even if the process is killed.
 */
export function openTempFile(): number {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-'))
  try {
    return openSync(join(directory, 'data'), 'wx+', 0o600)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Copies a stream into a temporary file, so that it can be read twice. Returns the file's descriptor. */
export async function spoolToTempFile(chunks: AsyncIterable<Buffer>): Promise<number> {
  const fd = withTempDirAdvice(openTempFile)
  for await (const chunk of chunks) withTempDirAdvice(() => writeFileSync(fd, chunk))
  return fd
}

function withTempDirAdvice<Result>(work: () => Result): Result {
  try {
    return work()
  } catch (cause) {
    const problem = `the input cannot be copied to ${tmpdir()}: ${(cause as Error).message}`
    throw new Error(`${problem}. Nothing was stored; set TMPDIR to use another directory`, { cause })
  }
}
