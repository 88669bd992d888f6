/**
 * The bytes that frame the values of RESP, the protocol of Redis. Keep them plain numbers, which the bundler
 * inlines: a parser that reads them through an import is about a third slower.
 */

export const CR = 13
export const LF = 10
export const CRLF_BYTES = 2
export const MINUS = 45
export const ZERO = 48

// The first byte of a value gives its type.
export const DOLLAR = 36
export const STAR = 42
export const COLON = 58
export const UNDERSCORE = 95
export const COMMA = 44
export const PERCENT = 37
export const TILDE = 126
