/** Deletes the entries that were inserted first, until at most `sizeMax` are left. */
export function forgetOldest<Key>(entries: Map<Key, unknown> | Set<Key>, sizeMax: number): void {
  while (entries.size > sizeMax) entries.delete(entries.keys().next().value as Key)
}
