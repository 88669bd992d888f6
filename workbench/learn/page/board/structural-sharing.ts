/**
 * Returns `next`, but reuses each part of `before` that is deeply equal. Consecutive views then share their
 * unchanged parts, so `===` shows what must be redrawn. It works for plain data only.
 */
export function reuseUnchangedParts<Value>(before: Value | null | undefined, next: Value): Value {
  if (Object.is(before, next)) return next
  if (typeof before !== 'object' || before === null || typeof next !== 'object' || next === null) return next
  return (Array.isArray(next) ? reuseInArray(before, next) : reuseInRecord(before, next)) as Value
}

function reuseInArray(before: unknown, next: readonly unknown[]): unknown {
  if (!Array.isArray(before)) return next
  let isUnchanged = before.length === next.length
  const parts = next.map((part, i) => {
    const shared = reuseUnchangedParts(before[i], part)
    if (shared !== before[i]) isUnchanged = false
    return shared
  })
  return isUnchanged ? before : parts
}

function reuseInRecord(before: object, next: object): unknown {
  if (Array.isArray(before)) return next
  const old = before as Record<string, unknown>
  const parts: Record<string, unknown> = {}
  let isUnchanged = Object.keys(old).length === Object.keys(next).length
  for (const [name, part] of Object.entries(next)) {
    const shared = reuseUnchangedParts(old[name], part)
    parts[name] = shared
    if (shared !== old[name]) isUnchanged = false
  }
  return isUnchanged ? before : parts
}
