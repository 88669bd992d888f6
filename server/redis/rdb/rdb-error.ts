/** The input is not valid RDB data. */
export class RdbError extends Error {}
