/** From this share of a unit on, a number would be rounded to 1000 of the smaller unit. */
const ROUNDS_TO_UNIT = 0.9995
/** From here on, one decimal place would give `10.0`. */
const ROUNDS_TO_TEN = 9.95

/** Writes a number where there is little room: `0.4`, `17`, `1.2k`, `34k`, `5.6M`. */
export function formatCompactNumber(value: number): string {
  const units = [
    [1e6, 'M'],
    [1e3, 'k'],
  ] as const
  for (const [size, unit] of units)
    if (value >= size * ROUNDS_TO_UNIT) return `${digits(value / size)}${unit}`
  return digits(value)
}

const digits = (value: number): string =>
  value >= ROUNDS_TO_TEN || Number.isInteger(value) ? String(Math.round(value)) : value.toFixed(1)
