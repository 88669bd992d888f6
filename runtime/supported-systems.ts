/** Whether this is Windows itself. Inside WSL, the system is Linux. */
export const isWindows = (): boolean => process.platform === 'win32'

/**
 * Throws on Windows, where the store can neither lock nor sync a directory. Code that starts a store calls
 * this before it opens a file. The client, and the commands that only connect, must not call it.
 */
export function refuseStoreOnWindows(): void {
  if (isWindows())
    throw new Error(
      'the store does not run on Windows. Run it in WSL (the Windows Subsystem for Linux), ' +
        'or in a Linux container. Clients may connect to it from Windows.',
    )
}
