import { expect, test } from 'vitest'
import { type FlagDefinition, flagCodec } from '../../client/flags.ts'

const FLAG: FlagDefinition<'on' | 'off'> = {
  state: 'ENABLED',
  variants: { on: true, off: false },
  defaultVariant: 'off',
}
const IS_PRO = { '==': [{ var: 'plan' }, 'pro'] }
const encode = (fields: object) => flagCodec.encode({ ...FLAG, ...fields })

test.each([
  [{ defaultVariant: null }],
  [{ defaultVariant: undefined, targeting: {}, metadata: { team: 'shop' }, description: 'a banner' }],
  [{ targeting: { if: [IS_PRO, 'on', { var: 'isStaff' }, { var: 'choice' }, null] } }],
  [{ targeting: { fractional: [{ var: 'email' }, ['on', { var: 'share' }], ['off', 90], ['on']] } }],
  [{ variants: { true: 1, false: 0 }, defaultVariant: 'false', targeting: IS_PRO }],
])('the codec accepts %j', (fields) => {
  expect(flagCodec.decode(Buffer.from(encode(fields)))).toEqual({ ...FLAG, ...fields })
})

test.each([
  [{ defaultVariant: 'On' }, 'defaultVariant is "On", but its variants are ["on","off"]'],
  [{ defaultVariant: 'toString' }, 'defaultVariant is "toString"'],
  [{ defaultVariant: false }, 'defaultVariant is false'],
  [{ defaultVariant: '' }, 'defaultVariant is ""'],
  [{ state: 'enabled' }, 'state is "enabled"'],
  [{ targetting: {} }, 'unknown field "targetting"'],
  [{ variants: undefined }, 'a state and variants'],
  [{ variants: {}, defaultVariant: null }, 'at least one name'],
  [{ variants: { on: true, off: 'false' } }, 'variants are boolean and string'],
  [{ variants: { off: Number.NaN } }, '"variants.off" is NaN'],
  [{ metadata: { owners: ['ann'] } }, 'metadata must be'],
  [{ targeting: 'on' }, 'targeting must be an object'],
  [{ targeting: { if: [{ and: [IS_PRO, { '=': [1, 2] }] }, 'on'] } }, 'in {"=":[1,2]}'],
  [{ targeting: { if: [{ $ref: 'isPro' }, 'on'] } }, 'in {"$ref":"isPro"}'],
  [{ targeting: { if: [{ '>': [1] }, 'on'] } }, 'in {">":[1]}'],
  [{ targeting: { if: [IS_PRO, 'On'] } }, 'can return "On"'],
  [{ targeting: { if: [IS_PRO, 'on', { if: [IS_PRO, 'on', 'Off'] }] } }, 'can return "Off"'],
  [{ targeting: IS_PRO }, 'can return "true"'],
  [{ targeting: { fractional: [['on'], ['of']] } }, 'can return "of"'],
  [{ targeting: { fractional: [['on', 0.5], ['off']] } }, 'weight in ["on",0.5]'],
  [{ targeting: { fractional: [['on', '5'], ['off']] } }, 'weight in ["on","5"]'],
])('the codec refuses %j', (fields, reason) => {
  expect(() => encode(fields)).toThrow(reason)
})

test('the compiler refuses a misspelt default variant, too', () => {
  // @ts-expect-error: "On" is not a variant.
  const flag: FlagDefinition<'on' | 'off'> = { ...FLAG, defaultVariant: 'On' }
  expect(() => flagCodec.encode(flag)).toThrow('"On"')
})
