/** Encodes arbitrary bytes for the path or the query of a URL. `encodeURIComponent` takes only text. */
export const percentEncode = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => {
    const char = String.fromCharCode(byte)
    return /[\w.~:-]/.test(char) ? char : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }).join('')
