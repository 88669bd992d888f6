/**
 * Freezes an object recursively, so that code which modifies a shared message, event or entry throws
 * immediately. It skips byte arrays, which cannot be frozen, and objects that are frozen already.
 */
export function deepFreeze<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || Object.isFrozen(value))
    return value
  Object.freeze(value)
  for (const part of Object.values(value)) deepFreeze(part)
  return value
}
