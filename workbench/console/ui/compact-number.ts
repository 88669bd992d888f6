/** A number uses a unit once it reaches this share of it. Otherwise 999,700 would be written as `1000k`. */
const ROUNDS_TO_UNIT = 0.9995
/** Numbers of at least this size get no decimal place. Otherwise 9.97 would be written as `10.0`. */
const ROUNDS_TO_TEN = 9.95

/** Writes a number where there is little room: `0.4`, `17`, `1.2k`, `34k`, `5.6M`. */
export function formatCompactNumber(value: number): string {
  const units = [
    [1e6, 'M'],
    [1e3, 'k'],
  ] as const
  for (const [size, unit] of units)
    if (value >= size * ROUNDS_TO_UNIT) return `${formatDigits(value / size)}${unit}`
  return formatDigits(value)
}

const formatDigits = (value: number): string =>
  value >= ROUNDS_TO_TEN || Number.isInteger(value) ? String(Math.round(value)) : value.toFixed(1)
