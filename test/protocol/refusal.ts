/**
 * Returns whether `decode` throws an error of the class `refusal`. Any other error is thrown to the caller.
 * Stack traces are turned off meanwhile, because recording one takes longer than the decoding.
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
    decode() // Decode again, so that the unexpected error is thrown with a stack trace.
    throw error
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}
