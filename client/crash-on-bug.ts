/**
 * Ends the process because of an unexpected error. It raises an unhandled rejection, so that the stack is
 * printed and the process's error listeners run.
 */
export function crashOnBug(error: unknown): void {
  void Promise.reject(error)
}
