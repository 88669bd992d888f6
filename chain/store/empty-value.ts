/** A scan with `keysOnly` has this in place of each value, and so may a read `without-value`. */
export const KEYS_ONLY_EMPTY_VALUE = new Uint8Array(0)
