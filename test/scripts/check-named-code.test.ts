import { expect, test } from 'vitest'
import { runScript, tree } from './tree.ts'

test('a link from a name to a source file is reported if that file no longer defines the name', () => {
  const code = [
    'export function onWrite(a: number) {\n  gone(a)\n}',
    'class Listener {\n  #take(args: Args): boolean {\n    return false\n  }\n  readonly end = () => {}\n}',
  ]
  const page = ['onWrite', 'Listener', '#take', 'end', 'gone', 'onWrit'].map(
    (name) => `[\`${name}\`](../chain/a.ts)`,
  )
  const root = tree({
    'chain/a.ts': code.join('\n'),
    'docs/a.md': `${page.join('\n')}\n[\`x\`](../b.ts) [chain/a.ts](../chain/a.ts)\n`,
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
