/** Tests the `#!lua` line, in which a script declares its flags. */
import { expect, test } from 'vitest'
import { parseScriptFlags } from '../../../../server/redis/lua/shebang.ts'

test('a script without a shebang line has no set of flags', () => {
  expect(parseScriptFlags('return 1')).toBeNull()
})

test.each([
  { line: '#!lua', flags: [] },
  { line: '#!lua flags=', flags: [] },
  { line: '#!lua flags=no-writes,allow-stale', flags: ['no-writes', 'allow-stale'] },
])('$line declares the flags $flags', ({ line, flags }) => {
  expect(parseScriptFlags(`${line}\nreturn 1`)).toEqual(new Set(flags))
})

test.each([
  { line: '#!lua flags=writes', error: 'Unexpected flag in script shebang: writes' },
  { line: '#!lua name=x', error: 'Unknown lua shebang option: name=x' },
  { line: '#!python', error: 'Unexpected engine in script shebang: #!python' },
])('$line is refused', ({ line, error }) => {
  expect(() => parseScriptFlags(`${line}\nreturn 1`)).toThrow(error)
})
