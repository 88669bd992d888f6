/**
 * Descriptions of data in JSON. Each of them checks a value and gives it its type, so that the type and the
 * check cannot differ.
 *
 * @example
 * const point = object({ x: number, y: number, name: optional(text) })
 * type Point = ValueOf<typeof point>
 * const { x } = point(JSON.parse(line), '') // throws a FieldError: `x: "1" is not a number`
 */

/** A value that is not what its description says. */
export class FieldError extends RangeError {
  /** The path of the value, such as `actions.0.atMs`; empty for the whole. */
  readonly where: string
  readonly what: string

  constructor(where: string, what: string) {
    super(where === '' ? what : `${where}: ${what}`)
    this.where = where
    this.what = what
  }
}

/** @throws {FieldError} the value is something else. */
export type Field<Value> = (value: unknown, where: string) => Value

type Fields = Readonly<Record<string, Field<unknown>>>
export type ValueOf<Described> = Described extends Field<infer Value> ? Value : never

type OptionalIn<Of extends Fields> = {
  [Name in keyof Of]: undefined extends ValueOf<Of[Name]> ? Name : never
}[keyof Of]
type ObjectOf<Of extends Fields> = {
  readonly [Name in Exclude<keyof Of, OptionalIn<Of>>]: ValueOf<Of[Name]>
} & { readonly [Name in OptionalIn<Of>]?: Exclude<ValueOf<Of[Name]>, undefined> }

const SHOWN_MAX = 60

export function field<Value>(expected: string, fits: (value: unknown) => boolean): Field<Value> {
  return (value, where) => {
    if (fits(value)) return value as Value
    if (value === undefined) throw new FieldError(where, 'is missing')
    const shown = JSON.stringify(value)
    const cut = shown.length > SHOWN_MAX ? `${shown.slice(0, SHOWN_MAX - 3)}...` : shown
    throw new FieldError(where, `${cut} is not ${expected}`)
  }
}

const isAmount = (value: unknown): value is number =>
  typeof value === 'number' && Number.isFinite(value) && value >= 0

export const text = field<string>('a string', (value) => typeof value === 'string')
export const textOrNumber = field<string | number>(
  'a string or a number',
  (value) => typeof value === 'string' || Number.isFinite(value),
)
export const flag = field<boolean>('true or false', (value) => typeof value === 'boolean')
export const number = field<number>('a number', Number.isFinite)
export const whole = field<number>('a whole number', Number.isSafeInteger)
export const amount = field<number>('a number from 0 on', isAmount)
export const positive = field<number>('a number above 0', (value) => isAmount(value) && value > 0)
export const share = field<number>('a number from 0 to 1', (value) => isAmount(value) && value <= 1)
export const count = field<number>(
  'a whole number from 0 on',
  (value) => Number.isSafeInteger(value) && isAmount(value),
)
export const range = field<readonly [number, number]>(
  'two numbers, the smaller one first',
  (value) =>
    Array.isArray(value) &&
    value.length === 2 &&
    value.every(isAmount) &&
    Number(value[0]) <= Number(value[1]),
)
const list = field<readonly unknown[]>('a list', Array.isArray)
export const record = field<Readonly<Record<string, unknown>>>(
  'an object',
  (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
)

export const oneOf = <const Word extends string>(words: readonly Word[]): Field<Word> =>
  field<Word>(`one of ${words.join(', ')}`, (value) => words.includes(value as Word))

export const nullOr =
  <Value>(described: Field<Value>): Field<Value | null> =>
  (value, where) =>
    value === null ? null : described(value, where)

export const optional =
  <Value>(described: Field<Value>): Field<Value | undefined> =>
  (value, where) =>
    value === undefined ? undefined : described(value, where)

const inside = (where: string, name: string | number) => (where === '' ? `${name}` : `${where}.${name}`)

export const listOf =
  <Value>(item: Field<Value>): Field<readonly Value[]> =>
  (value, where) =>
    list(value, where).map((each, i) => item(each, inside(where, i)))

export const recordOf =
  <Value>(item: Field<Value>): Field<Readonly<Record<string, Value>>> =>
  (value, where) => {
    const data = record(value, where)
    for (const [name, each] of Object.entries(data)) item(each, inside(where, name))
    return data as Readonly<Record<string, Value>>
  }

/** An object with these fields. Others are kept as they are. */
export const object =
  <Of extends Fields>(fields: Of): Field<ObjectOf<Of>> =>
  (value, where) => {
    const data = record(value, where)
    for (const [name, described] of Object.entries(fields)) described(data[name], inside(where, name))
    return data as ObjectOf<Of>
  }

/** An object of one of several kinds. The field `tag` names the kind, which has further fields. */
export function variants<const Tag extends string, Of extends Readonly<Record<string, Fields>>>(
  tag: Tag,
  kinds: Of,
): Field<{ [Kind in keyof Of]: { readonly [Name in Tag]: Kind } & ObjectOf<Of[Kind]> }[keyof Of]> {
  const kindOf = oneOf(Object.keys(kinds))
  return (value, where) => {
    const kind = kindOf(record(value, where)[tag], inside(where, tag))
    return object(kinds[kind] as Fields)(value, where) as never
  }
}
