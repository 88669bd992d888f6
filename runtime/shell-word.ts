/** Returns a text that a POSIX shell reads as this one word. A word that needs no quotes gets none. */
export const quoteForShell = (word: string): string =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
