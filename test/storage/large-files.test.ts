import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test, vi } from 'vitest'
import { removePath } from '../../storage/files/large-files.ts'

const MIB = 1024 * 1024
const folder = fs.mkdtempSync(join(tmpdir(), 'catenary-large-'))
afterAll(() => fs.rmSync(folder, { recursive: true }))

test('a large file is unlinked at once and truncated later, unless it has another hard link', async () => {
  const store = join(folder, 'store')
  fs.mkdirSync(store)
  // The descriptors let the test see the sizes of the files after their names are gone.
  const linked = fs.openSync(join(store, 'linked'), 'w')
  const plain = fs.openSync(join(store, 'plain'), 'w')
  for (const fd of [linked, plain]) fs.ftruncateSync(fd, 200 * MIB)
  fs.linkSync(join(store, 'linked'), join(folder, 'kept'))

  removePath(store)

  expect(fs.readdirSync(folder)).toEqual(['kept'])
  expect(fs.fstatSync(plain).size).toEqual(200 * MIB)
  // Truncation stops at 128 MiB. The rest is freed when the file is closed.
  await vi.waitUntil(() => fs.fstatSync(plain).size === 128 * MIB, 60_000)
  // Files are handled in the order of their names, so the linked one has been passed over by now.
  expect(fs.fstatSync(linked).size).toBe(200 * MIB)
  for (const fd of [linked, plain]) fs.closeSync(fd)
})
