/** Base64 (RFC 4648 §4) through `btoa` and `atob`, which both Node.js and browsers have. */

export const toBase64 = (bytes: Uint8Array): string =>
  btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))

/** Decodes base64. Returns null if the text is not base64 in its canonical form. */
export function fromBase64(text: string): Uint8Array | null {
  try {
    const binary = atob(text)
    // `atob` also accepts white space, missing padding, and stray bits in the last digit.
    return btoa(binary) === text ? Uint8Array.from(binary, (char) => char.charCodeAt(0)) : null
  } catch {
    return null
  }
}
