import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { afterAll, expect, test } from 'vitest'
import { generateSecret, readSecretFile } from '../../../runtime/security/secret.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-secret-'))
const path = join(directory, 'cluster.secret')

afterAll(() => rmSync(directory, { recursive: true }))

/** Writes the secret file, and returns a function that reads it. */
function readerOfFile(text: string, mode = 0o600) {
  rmSync(path, { force: true }) // only root could overwrite a read-only file
  writeFileSync(path, text)
  chmodSync(path, mode)
  return () => readSecretFile(path)
}

test('derived keys are the same for the same file, and differ by purpose', () => {
  const one = readerOfFile('0123456789abcdef\n')()
  const other = readerOfFile('  0123456789abcdef', 0o400)()
  expect(one).toEqual(other)
  const derived = [Buffer.from(one.linkKey).toString('base64url'), one.coordinatorPassword, one.httpPassword]
  expect(new Set(derived).size).toBe(3)
})

test('a secret is hidden from inspect and from JSON', () => {
  const secret = readerOfFile('0123456789abcdef')()
  expect(inspect({ secret })).toBe('{ secret: [secret] }')
  expect(JSON.stringify({ secret })).toBe('{"secret":"[secret]"}')
})

test('a file without a valid secret is refused with advice', () => {
  expect(readerOfFile('0123456789abcde\n')).toThrow(
    /has 15 bytes, but a secret needs at least.*catenary secret/,
  )
  for (const mode of [0o640, 0o604, 0o660])
    expect(readerOfFile('0123456789abcdef', mode)).toThrow(/chmod 600/)
  expect(() => readSecretFile(join(directory, 'none'))).toThrow(/cannot be read/)
})

test('only a secret of the generated form counts as safe from guessing', () => {
  for (const prefix of ['', 'tls.']) {
    expect(readerOfFile(`${prefix}${generateSecret()}\n`)().isGuessable).toBe(false)
    for (const word of [
      'Catenary2026Catenary',
      'aA'.repeat(21).concat('A'),
      'the-quick-brown-fox-jumps-over-the-lazy-dog',
    ])
      expect(readerOfFile(prefix + word)().isGuessable, word).toBe(true)
  }
})
