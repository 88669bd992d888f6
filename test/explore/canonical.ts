import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { RowRun } from '../../protocol/rows/row-run.ts'

/** How to serialize a property: `skip` leaves it out, and a function replaces its value. */
type PropertyRule = 'skip' | ((value: unknown) => unknown)

export interface CanonicalRules {
  /** Serialization rules by property name. A rule applies at every depth of the value. */
  readonly properties: Readonly<Record<string, PropertyRule>>
  /** Returns the content of an object that keeps its state private, and `undefined` for any other object. */
  readonly open: (value: object) => unknown
}

/**
 * Serializes a state, so that two states with the same text always behave the same. Every property is
 * included unless a rule says otherwise, so that a newly added field is never overlooked. Private fields
 * would be overlooked, so an object that has them causes an error, unless `rules.open` returns its content.
 *
 * @throws {TypeError} an object's content is not accessible.
 */
export function serializeCanonically(value: unknown, rules: CanonicalRules): string {
  if (value === null || typeof value === 'number' || typeof value === 'boolean') return String(value)
  if (typeof value === 'string') return JSON.stringify(value)
  if (value === undefined) return '?'
  if (typeof value !== 'object') throw new TypeError(`a ${typeof value} is not a state`)
  if (Array.isArray(value)) return `[${value.map((part) => serializeCanonically(part, rules)).join()}]`
  if (value instanceof Uint8Array) return `<${value.join(' ')}>`
  if (value instanceof Map) {
    // Do not sort the entries of a Map. The protocol code iterates in insertion order, so that order is part
    // of the state.
    const pairs = [...value].map(
      ([key, part]) => `${serializeCanonically(key, rules)}>${serializeCanonically(part, rules)}`,
    )
    return `m(${pairs.join()})`
  }
  if (value instanceof Set) return `s(${[...value].map((part) => serializeCanonically(part, rules)).join()})`
  const opened = value instanceof EntryBatch || value instanceof RowRun ? value.toJSON() : rules.open(value)
  if (opened !== undefined) return serializeCanonically(opened, rules)
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== Object.prototype && prototype !== null)
    throw new TypeError(`no rule opens a ${value.constructor.name}`)
  return objectText(value, rules)
}

function objectText(value: object, rules: CanonicalRules): string {
  let text = '{'
  for (const [name, part] of Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) {
    const rule = Object.hasOwn(rules.properties, name) ? rules.properties[name] : undefined
    if (rule === 'skip') continue
    text += `${name}:${serializeCanonically(rule === undefined ? part : rule(part), rules)},`
  }
  return `${text}}`
}

const PLAIN: CanonicalRules = { properties: {}, open: () => undefined }

/** Writes plain data as text. */
export const serializePlainData = (value: unknown): string => serializeCanonically(value, PLAIN)
