import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'

// A child process writes the snapshot, so that only it has a limit on the size of files. It needs the build.
const BUILT_MODULE = new URL('../../../dist/coordinator/process/snapshot-files.js', import.meta.url)
const WRITE_SNAPSHOT = `
  import { SnapshotFiles } from '${BUILT_MODULE}'
  await new SnapshotFiles(process.argv[1]).write({ lastIndex: 1, lastTerm: 1 }, [new Uint8Array(100_000)])`

test('a snapshot whose last write is cut short does not get its final name', () => {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-snapshots-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  // A limit on the size of files cuts a write short without an error, as a disk that fills does. The
  // limit of 16 blocks is far below the snapshot's size. Only the write of the rest fails, with EFBIG.
  const command = [process.execPath, '--input-type=module', '-e', WRITE_SNAPSHOT, directory]
  const { stderr } = spawnSync('sh', ['-c', 'ulimit -f 16; exec "$@"', 'sh', ...command], {
    encoding: 'utf8',
  })
  expect(readdirSync(directory).filter((name) => name.endsWith('.snapshot'))).toEqual([])
  expect(stderr).toContain('EFBIG')
})
