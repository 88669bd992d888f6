import { expect, test } from 'vitest'
import { runScript, tree } from './tree.ts'

const SOURCE = `
export function onWrite(a: number) {
  gone(a)
}
class Listener {
  #take(args: Args): boolean {
    return false
  }
  readonly end = () => {}
}`

test('a link from a name to a source file is reported if that file no longer defines the name', () => {
  const root = tree({
    'chain/a.ts': SOURCE,
    'docs/a.md': [
      '[`onWrite`](../chain/a.ts) is a function.',
      '[`Listener`](../chain/a.ts) is a class.',
      '[`#take`](../chain/a.ts) is a private method.',
      '[`end`](../chain/a.ts) is a property.',
      '[`gone`](../chain/a.ts) is called, but not defined.',
      '[`onWrit`](../chain/a.ts) is only the start of a name.',
      '[`x`](../b.ts) has no file. [chain/a.ts](../chain/a.ts) names no code, and is not counted.',
    ].join('\n'),
  })
  const { status, lines } = runScript('check-named-code.mjs', '--root', root)
  expect(status).toBe(1)
  expect(lines).toEqual([
    'docs/a.md:5: chain/a.ts no longer defines gone: name what has taken its place',
    'docs/a.md:6: chain/a.ts no longer defines onWrit: name what has taken its place',
    'docs/a.md:7: b.ts does not exist',
    'named code: 7 links, 3 offences',
  ])
})
