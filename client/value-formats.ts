/** Turns the bytes of a value into text and JSON, for applications and for printing. */
import { isUtf8 } from 'node:buffer'
import { type InspectOptions, inspect } from 'node:util'
import { StoreError } from '../protocol/errors.ts'

/**
 * The value of a hash's field, or of a member of another collection. It is a `Buffer` with two more methods.
 */
export interface FieldValue extends Buffer {
  /** Returns the bytes read as UTF-8, as `toString()` does. */
  text(): string
  /** Parses the bytes as JSON. @throws {StoreError} `UNDECODABLE`: they are not JSON. */
  json<Value = unknown>(): Value
}

/** Returns a `Buffer` over the same memory. */
export const asBuffer = ({ buffer, byteOffset, byteLength }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, byteLength)

/** Parses JSON. It refuses invalid UTF-8, which `toString` would silently replace. */
export function parseJsonBytes(bytes: Uint8Array): unknown {
  if (!isUtf8(bytes)) throw new SyntaxError('it is not UTF-8, so it is not JSON')
  return JSON.parse(asBuffer(bytes).toString())
}

/**
 * Decodes a value.
 *
 * @param key - names the value in an error; null if the key is not known.
 * @throws {StoreError} `UNDECODABLE`: `decode` has thrown.
 */
export function decodeValueOrThrow<Value>(key: string | null, decode: () => unknown): Value {
  try {
    return decode() as Value
  } catch (cause) {
    const what = key === null ? 'the value' : `the value of ${JSON.stringify(key)}`
    throw new StoreError('UNDECODABLE', `${what} cannot be decoded: ${messageOfThrownValue(cause)}`, {
      cause,
    })
  }
}

export const messageOfThrownValue = (thrown: unknown): string =>
  String((thrown as Error | null)?.message ?? thrown)

/** @throws {StoreError} `WRONG_TYPE`: the key holds a collection, which has no bytes to decode. */
export function checkNotCollection(key: string | null, type: string | null): void {
  if (type === null || type === 'string') return
  const what = key === null ? 'the key' : JSON.stringify(key)
  throw new StoreError('WRONG_TYPE', `${what} holds a ${type}, which cannot be decoded as one value`)
}

/** Returns bytes as a field for `toJSON`: `value` if they are UTF-8, and otherwise `base64`. */
export function toUtf8OrBase64Field(
  bytes: Uint8Array,
): { readonly value: string } | { readonly base64: string } {
  const buffer = asBuffer(bytes)
  return isUtf8(buffer) ? { value: buffer.toString() } : { base64: buffer.toString('base64') }
}

/** Makes `console.log` print the instances of a class as their `toJSON` describes them. */
export function installJsonInspector(prototype: { toJSON(): object }): void {
  function print(this: typeof prototype, _depth: number, options: InspectOptions): string {
    return `${this.constructor.name} ${inspect(this.toJSON(), options)}`
  }
  Object.defineProperty(prototype, inspect.custom, { value: print })
}

const FIELD_METHODS: PropertyDescriptorMap = {
  text: {
    value(this: Buffer) {
      return this.toString()
    },
  },
  json: {
    value(this: Buffer) {
      return decodeValueOrThrow(null, () => parseJsonBytes(this))
    },
  },
  toJSON: {
    value(this: Buffer) {
      return isUtf8(this) ? this.toString() : toUtf8OrBase64Field(this)
    },
  },
  [inspect.custom]: {
    value(this: Buffer, _depth: number, options: InspectOptions) {
      return isUtf8(this) ? `<Buffer ${inspect(this.toString(), options)}>` : inspect(asBuffer(this), options)
    },
  },
}

/**
 * Adds the methods of a `FieldValue` to a buffer. They are hidden properties and not a subclass, so that the
 * value stays equal to a plain `Buffer` in an application's assertions.
 */
export const addFieldValueMethods = (bytes: Buffer): FieldValue =>
  Object.defineProperties(bytes, FIELD_METHODS) as FieldValue
