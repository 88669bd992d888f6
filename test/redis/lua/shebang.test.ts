/** Tests the `#!lua` line, in which a script declares its flags. */
import { expect, test } from 'vitest'
import { scriptFlags } from '../../../redis/lua/shebang.ts'

test('flags are read from the first line', () => {
  expect(scriptFlags('return 1')).toBeNull()
  expect(scriptFlags('#!lua\nreturn 1')).toEqual(new Set())
  expect(scriptFlags('#!lua flags=no-writes,allow-stale\nreturn 1')).toEqual(
    new Set(['no-writes', 'allow-stale']),
  )
  expect(() => scriptFlags('#!lua flags=writes\nreturn 1')).toThrow(
    'Unexpected flag in script shebang: writes',
  )
})
