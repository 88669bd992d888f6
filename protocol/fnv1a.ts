const OFFSET_BASIS = 0x811c9dc5 | 0
const PRIME = 0x01000193

/**
 * Returns the FNV-1a hash of a string with one byte per character, as a signed number of 32 bits. The stored
 * keys of collections depend on it, so it must never change.
 */
export function fnv1a(text: string): number {
  let hash = OFFSET_BASIS
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), PRIME)
  return hash
}
