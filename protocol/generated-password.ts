/** The first passwords of a cluster: 16 random bytes in hex. */
const HEX = /^[0-9a-f]{32}$/
/** The output of `catenary secret`: 32 random bytes in base64url, whose last character has two zero bits. */
const BASE64URL = /^(?=.*[a-z])(?=.*[A-Z])[\w-]{42}[AEIMQUYcgkosw048]$/

// These minimums reject a weak password that was only padded to the right length. Fewer than one in ten
// million random passwords fail them.
const HEX_DISTINCT_CHARS_MIN = 8
const BASE64URL_DISTINCT_CHARS_MIN = 18

/**
 * Whether a password looks like one that Catenary generates. Such a password cannot be guessed, so the limit
 * on guesses need not protect it.
 */
export function hasGeneratedForm(password: string): boolean {
  if (HEX.test(password)) return new Set(password).size >= HEX_DISTINCT_CHARS_MIN
  return hasFormOfGeneratedSecret(password)
}

/** Whether a text looks like the output of `catenary secret`. */
export const hasFormOfGeneratedSecret = (text: string): boolean =>
  BASE64URL.test(text) && new Set(text).size >= BASE64URL_DISTINCT_CHARS_MIN
