/**
 * Reads a time of ISO 8601 that a user has typed, in milliseconds since 1970. Returns null if that time does not
 * exist or has no zone, because the zone of this machine may not be the one that is meant.
 */
export function parseInstantMs(text: string): number | null {
  try {
    return Temporal.Instant.from(text).epochMilliseconds
  } catch {
    return null
  }
}
