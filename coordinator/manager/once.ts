/** Returns a function that computes its value at its first call, and keeps it. */
export function once<Value extends object | number | boolean>(compute: () => Value): () => Value {
  let value: Value | undefined
  return () => {
    value ??= compute()
    return value
  }
}
