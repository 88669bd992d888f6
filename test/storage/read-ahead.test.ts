/** A read-ahead reads a store's file once, to bring it into the page cache. It begins when it is created. */
import { mkdtempSync, rmSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { DATA_FILE } from '../../storage/lmdb/file-options.ts'
import { FileReadAhead } from '../../storage/lmdb/read-ahead.ts'

/** Makes a store's file of this size, and watches the calls that read it. */
async function watchedFile(fileBytes: number) {
  const directory = mkdtempSync(join(tmpdir(), 'read-ahead-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = await open(join(directory, DATA_FILE), 'w')
  await file.truncate(fileBytes)
  await file.close()
  const readv = vi.spyOn(Object.getPrototypeOf(file) as FileHandle, 'readv')
  onTestFinished(() => readv.mockRestore())
  return { directory, readv }
}

test('a file is read ahead in few calls, because each call may have to wait for a busy event loop', async () => {
  const fileBytes = 100 * 1024 * 1024
  const { directory, readv } = await watchedFile(fileBytes)
  const readAhead = new FileReadAhead(directory, () => fileBytes)
  onTestFinished(() => readAhead.close())
  const bytesPerCall = () => readv.mock.settledResults.map(({ value }) => value?.bytesRead)
  await vi.waitUntil(() => bytesPerCall().at(-1) === 0, { timeout: 60_000 })
  expect(bytesPerCall().reduce((sum, bytes) => sum + bytes, 0)).toBe(fileBytes)
  // Two calls of up to 64 MiB read the file, and a third finds its end. One short read is allowed.
  expect(bytesPerCall().length).toBeLessThanOrEqual(4)
})

test('a read-ahead that is closed in the middle has closed its file, so that the disk can be unmounted', async () => {
  const fileBytes = 2 * 1024 * 1024
  const { directory, readv } = await watchedFile(fileBytes)
  // The read never reaches the end of the file.
  readv.mockImplementation(async (buffers) => ({ bytesRead: 1, buffers }))
  const readAhead = new FileReadAhead(directory, () => fileBytes)
  await vi.waitUntil(() => readv.mock.calls.length > 0, { timeout: 60_000 })
  await readAhead.close()
  // Node.js sets the descriptor of a closed file to -1.
  expect((readv.mock.contexts[0] as FileHandle).fd).toBe(-1)
})
