/** Encodes data for a URL, as base64url of JSON. It runs in browsers and in Node. */

export function encodeBase64UrlJson(data: unknown): string {
  const bytes = new TextEncoder().encode(JSON.stringify(data))
  const base64 = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))
  return base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** @returns null if the text is corrupt. */
export function decodeBase64UrlJson(text: string): unknown {
  if (!/^[\w-]*$/.test(text)) return null
  try {
    const bytes = Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), (byte) =>
      byte.charCodeAt(0),
    )
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch {
    return null
  }
}
