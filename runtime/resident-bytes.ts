let lastBytes = 0

/**
 * Returns the resident memory of this process. Measuring opens a file; if that fails, it returns the last
 * value.
 */
export function residentBytes(): number {
  try {
    lastBytes = process.memoryUsage.rss()
  } catch {
    // The process has run out of file descriptors.
  }
  return lastBytes
}
