/** The bytes are not what Redis writes. */
export class RdbError extends Error {}
