/**
 * Whether a value is a `Uint8Array`, such as a `Buffer`. Unlike `instanceof`, it also accepts one of another
 * realm. A test runner may give each test a realm of its own.
 */
export const isBytes = (value: unknown): value is Uint8Array =>
  ArrayBuffer.isView(value) && Reflect.get(value, Symbol.toStringTag) === 'Uint8Array'
