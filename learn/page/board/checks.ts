/**
 * Validators for external input. Record types are inferred from the validators of their fields. Error
 * messages are written for the visitor.
 */

declare const VALUE: unique symbol

/** A validator. It returns an error message, or null if the input is a valid `Value`. */
export type Check<Value> = ((value: unknown) => string | null) & { readonly [VALUE]?: Value }

type Checked<One> = One extends Check<infer Value> ? Value : never

export type Fields = Readonly<Record<string, Check<unknown>>>

/**
 * The type of records whose fields pass these checks. A field is optional if its check accepts `undefined`.
 */
export type Checks<Of extends Fields> = {
  readonly [Name in keyof Of as undefined extends Checked<Of[Name]> ? never : Name]: Checked<Of[Name]>
} & {
  readonly [Name in keyof Of as undefined extends Checked<Of[Name]> ? Name : never]?: NonNullable<
    Checked<Of[Name]>
  >
}

/** Records whose `type` determines their fields. */
export type OneOf<Kinds extends Readonly<Record<string, Fields>>> = {
  [Type in keyof Kinds]: { readonly type: Type } & Checks<Kinds[Type]>
}[keyof Kinds]

export const number =
  (from: number, to: number): Check<number> =>
  (value) =>
    typeof value === 'number' && value >= from && value <= to
      ? null
      : `must be a number from ${from} to ${to}`

export const whole =
  (from: number, to: number): Check<number> =>
  (value) =>
    Number.isSafeInteger(value) && (value as number) >= from && (value as number) <= to
      ? null
      : `must be a whole number from ${from} to ${to}`

export const oneOf =
  <const Choice>(...choices: readonly Choice[]): Check<Choice> =>
  (value) =>
    (choices as readonly unknown[]).includes(value) ? null : `must be one of ${choices.join(', ')}`

export const flag: Check<boolean> = (value) => (typeof value === 'boolean' ? null : 'must be true or false')

/** Text must be printable, with one byte for each character, because keys are byte strings. */
export const text =
  (min: number, max: number): Check<string> =>
  (value) =>
    typeof value === 'string' && value.length >= min && value.length <= max && /^[\x20-\x7e]*$/.test(value)
      ? null
      : `must be a text of ${min} to ${max} plain characters`

export const maybe =
  <Value>(check: Check<Value>): Check<Value | undefined> =>
  (value) =>
    value === undefined ? null : check(value)

export const nullable =
  <Value>(check: Check<Value>): Check<Value | null> =>
  (value) =>
    value === null ? null : check(value)

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export const recordOf =
  <Kinds extends Readonly<Record<string, Fields>>>(kinds: Kinds): Check<OneOf<Kinds>> =>
  (value) => {
    if (!isRecord(value)) return 'must be a record'
    const { type } = value
    const fields = typeof type === 'string' && Object.hasOwn(kinds, type) ? kinds[type] : undefined
    if (fields === undefined) return `type must be one of ${Object.keys(kinds).join(', ')}`
    for (const name of Object.keys(value))
      if (name !== 'type' && !Object.hasOwn(fields, name)) return `${name} is unknown`
    return wrongField(fields, value)
  }

export function wrongField(fields: Fields, value: Readonly<Record<string, unknown>>): string | null {
  for (const [name, check] of Object.entries(fields)) {
    const wrong = check(value[name])
    if (wrong !== null) return `${name} ${wrong}`
  }
  return null
}
