/** Tests the `#!lua` line, in which a script declares its flags. */
import { expect, test } from 'vitest'
import { parseScriptFlags } from '../../../../server/redis/lua/shebang.ts'

test('flags are read from the first line', () => {
  expect(parseScriptFlags('return 1')).toBeNull()
  expect(parseScriptFlags('#!lua\nreturn 1')).toEqual(new Set())
  expect(parseScriptFlags('#!lua flags=no-writes,allow-stale\nreturn 1')).toEqual(
    new Set(['no-writes', 'allow-stale']),
  )
  expect(() => parseScriptFlags('#!lua flags=writes\nreturn 1')).toThrow(
    'Unexpected flag in script shebang: writes',
  )
})
