/** Formats numbers for people. Three digits are enough, because measurements are not more precise. */

export function formatRatePerSecond(perSecond: number): string {
  if (perSecond >= 1e6) return `${threeDigits(perSecond / 1e6)}M/s`
  if (perSecond >= 1e4) return `${threeDigits(perSecond / 1e3)}k/s`
  return `${Math.round(perSecond).toLocaleString('en')}/s`
}

/** Formats a request's latency in whole microseconds or a larger unit: `85 µs`, `1.20 ms`, `2.50 s`. */
export function formatLatencyUs(us: number): string {
  if (us >= 1e6) return `${threeDigits(us / 1e6)} s`
  if (us >= 1e4) return `${threeDigits(us / 1e3)} ms`
  if (us >= 1e3) return `${(us / 1e3).toFixed(2)} ms`
  return `${Math.round(us)} µs`
}

/** Formats the cost of one short operation, for which fractions of a microsecond matter: `0.4 µs`, `1200 µs`. */
export function formatMicroseconds(us: number): string {
  if (us >= 1e4) return `${threeDigits(us / 1e3)} ms`
  return us >= 100 ? `${Math.round(us)} µs` : `${us.toFixed(1)} µs`
}

/** Formats a count with a noun that has a regular plural: `1 key`, `2 keys`. */
export const formatCount = (count: number, noun: string): string =>
  `${count} ${noun}${count === 1 ? '' : 's'}`

/** Formats a ratio, such as `3.40×`. */
export function formatFactor(ratio: number): string {
  return `${threeDigits(ratio)}×`
}

/** Formats a size in powers of 1000, such as `1.50 kB`. Null means not measured, and gives an empty string. */
export function formatDecimalBytes(bytes: number | null): string {
  if (bytes === null) return ''
  if (bytes >= 1e6) return `${threeDigits(bytes / 1e6)} MB`
  if (bytes >= 1e3) return `${threeDigits(bytes / 1e3)} kB`
  return `${Math.round(bytes)} B`
}

function threeDigits(value: number): string {
  if (value >= 100) return String(Math.round(value))
  return value.toFixed(value >= 10 ? 1 : 2)
}

/** Formats a size in powers of 1024: `48 KiB`, `595.2 MiB`, `1.5 GiB`. */
export function formatBinaryBytes(bytes: number): string {
  if (bytes < 1024 ** 2) return `${Math.round(bytes / 1024)} KiB`
  return bytes < 1024 ** 3 ? `${(bytes / 1024 ** 2).toFixed(1)} MiB` : `${(bytes / 1024 ** 3).toFixed(1)} GiB`
}
