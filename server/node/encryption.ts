/** The cryptography of a join: HKDF-SHA-256, AES-256-GCM and X25519, all from `node:crypto`. */
import {
  createCipheriv,
  createDecipheriv,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  randomBytes,
} from 'node:crypto'

const CIPHER = 'aes-256-gcm'
const KEY_BYTES = 32
const IV_BYTES = 12
const TAG_BYTES = 16
/** Both sides of a join must use the same salt, so a change would keep other releases from joining. */
const HKDF_SALT = 'catenary join 1'

/** Derives a key that serves one purpose only. */
export const deriveKey = (material: Uint8Array, purpose: string): Buffer =>
  Buffer.from(hkdfSync('sha256', material, HKDF_SALT, purpose, KEY_BYTES))

/** Encrypts and authenticates a text. The result is in base64url. */
export function encryptText(key: Buffer, text: string): string {
  const iv = randomBytes(IV_BYTES)
  const cipher = createCipheriv(CIPHER, key, iv, { authTagLength: TAG_BYTES })
  const ciphertext = Buffer.concat([cipher.update(text, 'utf8'), cipher.final()])
  return Buffer.concat([iv, cipher.getAuthTag(), ciphertext]).toString('base64url')
}

/** Decrypts the result of `encryptText`. Returns null if it was encrypted with another key, or was changed. */
export function decryptText(key: Buffer, encrypted: string): string | null {
  const bytes = Buffer.from(encrypted, 'base64url')
  try {
    const decipher = createDecipheriv(CIPHER, key, bytes.subarray(0, IV_BYTES), { authTagLength: TAG_BYTES })
    decipher.setAuthTag(bytes.subarray(IV_BYTES, IV_BYTES + TAG_BYTES))
    return Buffer.concat([decipher.update(bytes.subarray(IV_BYTES + TAG_BYTES)), decipher.final()]).toString()
  } catch {
    return null
  }
}

/** One side of a key exchange. Its private key is used for one join, and is never stored. */
export class KeyExchange {
  readonly #pair = generateKeyPairSync('x25519')
  readonly publicKey = this.#pair.publicKey.export({ type: 'spki', format: 'der' }).toString('base64url')

  /** Returns the bytes that both sides now share, or null if the other side's key is invalid. */
  sharedWith(otherKey: string): Buffer | null {
    try {
      const key = Buffer.from(otherKey, 'base64url')
      const publicKey = createPublicKey({ key, type: 'spki', format: 'der' })
      return diffieHellman({ privateKey: this.#pair.privateKey, publicKey })
    } catch {
      return null
    }
  }
}
