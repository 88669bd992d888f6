import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { readSecretFile } from '../../runtime/security/secret.ts'
import { catenary, MAIN } from './run-catenary.ts'

const folder = mkdtempSync(join(tmpdir(), 'catenary-secret-'))
afterAll(() => rmSync(folder, { recursive: true }))

test('secret FILE writes a file that processes accept, and never replaces one', async () => {
  const file = join(folder, 'named.secret')
  expect(await catenary(['secret', file])).toEqual({ status: 0, stdout: '', stderr: '' })
  expect(() => readSecretFile(file)).not.toThrow()
  const first = readFileSync(file, 'utf8')
  expect(await catenary(['secret', file])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining(`${file} exists`),
  })
  expect(readFileSync(file, 'utf8')).toBe(first)
})

test('secret > FILE makes a file that processes accept, even with a umask of 000', () => {
  const file = join(folder, 'redirected.secret')
  execFileSync('sh', ['-c', 'umask 000; "$0" "$1" secret > "$2"', process.execPath, MAIN, file])
  expect(() => readSecretFile(file)).not.toThrow()
})
