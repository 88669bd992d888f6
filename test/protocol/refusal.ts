/**
 * Tells whether `decode` throws a `refusal`, and passes any other error on. It records no stack for a
 * refusal, because that takes longer than the decoding.
 */
export function isRefused(decode: () => unknown, refusal: new (...args: never[]) => Error): boolean {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    decode()
    return false
  } catch (error) {
    if (error instanceof refusal) return true
    Error.stackTraceLimit = stackTraceLimit
    decode() // This throws the error again, now with its stack.
    throw error
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}
