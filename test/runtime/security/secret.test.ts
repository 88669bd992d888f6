import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { afterAll, expect, test } from 'vitest'
import { type ClusterSecret, generateSecret, readSecretFile } from '../../../runtime/security/secret.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-secret-'))
const path = join(directory, 'cluster.secret')

afterAll(() => rmSync(directory, { recursive: true }))

/** This has 16 bytes, the least that a secret may have. */
const SECRET = '0123456789abcdef'

/** Writes a secret file with this text and mode, and reads it. */
function writeAndRead(text: string, mode = 0o600) {
  rmSync(path, { force: true }) // only root could overwrite a read-only file
  writeFileSync(path, text)
  chmodSync(path, mode)
  return readSecretFile(path)
}

const derivedKeysOf = (secret: ClusterSecret) => [
  secret.coordinatorPassword,
  secret.httpPassword,
  ...[secret.linkKey, secret.joinKey, secret.ticketKey, secret.unknownUsersKey, secret.caSeed].map((key) =>
    Buffer.from(key).toString('base64url'),
  ),
]

test('the derived keys depend on the secret, but not on the white space around it', () => {
  const keys = derivedKeysOf(writeAndRead(`${SECRET}\n`))
  expect(writeAndRead(`  ${SECRET}`)).toEqual(writeAndRead(`${SECRET}\n`))
  expect(derivedKeysOf(writeAndRead(`  ${SECRET}`))).toEqual(keys)
  const otherSecret = `${SECRET}0`
  for (const key of derivedKeysOf(writeAndRead(otherSecret))) expect(keys).not.toContain(key)
})

test('a read-only file is accepted', () => {
  expect(derivedKeysOf(writeAndRead(SECRET, 0o400))).toEqual(derivedKeysOf(writeAndRead(SECRET)))
})

test('the derived keys differ by purpose', () => {
  const keys = derivedKeysOf(writeAndRead(SECRET))
  expect(new Set(keys).size).toBe(keys.length)
})

test('a secret is hidden from inspect and from JSON', () => {
  const secret = writeAndRead(SECRET)
  expect(inspect({ secret })).toBe('{ secret: [secret] }')
  expect(JSON.stringify({ secret })).toBe('{"secret":"[secret]"}')
})

test('a secret that is too short is refused with advice', () => {
  expect(() => writeAndRead(`${SECRET.slice(0, 15)}\n`)).toThrow(
    /has 15 bytes, but a secret needs at least.*catenary secret/,
  )
})

test('a file that other users can read is refused with advice', () => {
  for (const mode of [0o640, 0o604, 0o660]) expect(() => writeAndRead(SECRET, mode)).toThrow(/chmod 600/)
})

test('a missing file is refused', () => {
  expect(() => readSecretFile(join(directory, 'none'))).toThrow(/cannot be read/)
})

test.each(['', 'tls.'])(
  'with the prefix %j, only a generated secret counts as safe from guessing',
  (prefix) => {
    expect(writeAndRead(`${prefix}${generateSecret()}\n`).isGuessable).toBe(false)
    // The last two have the length and the alphabet of a generated secret.
    for (const word of [
      'Catenary2026Catenary',
      'aA'.repeat(21).concat('A'),
      'the-quick-brown-fox-jumps-over-the-lazy-dog',
    ])
      expect(writeAndRead(prefix + word).isGuessable, word).toBe(true)
  },
)
