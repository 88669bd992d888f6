/** Upgrades a real node of 0.6.0, whose Redis port takes plain connections by default. */

import { join } from 'node:path'
import { expect, test } from 'vitest'
import { buildOfCommit } from '../support/build-of-commit.ts'
import { addressOf, command, directory, flagsOf, node, passwordOf, Run, useNodes } from '../support/nodes.ts'
import { RedisWire } from '../support/redis-wire.ts'

useNodes()

const RELEASE_0_6_COMMIT = '69bae554d'

async function plainLogin(): Promise<string> {
  const wire = await RedisWire.open(directory('a').state.ports['redis-port'])
  return wire.ask('AUTH', 'app', passwordOf('app')).finally(() => wire.close())
}

test.each([
  { words: 'settings --plain-redis on', reply: /^\+OK/, shown: /plain-redis\W+on/ },
  { words: 'settings', reply: /^-ERR this port takes only TLS/, shown: /plain-redis\W+off/ },
])('after `$words` of 0.6.0 and an upgrade, a plain login gets $reply', async ({ words, reply, shown }) => {
  const program = join(buildOfCommit(RELEASE_0_6_COMMIT), 'dist/cli/main.js')
  const old = (...args: string[]) => new Run(args, ':', program)
  expect(await old('node', 'init', ...flagsOf('a', {})).status).toBe(0)
  const oldNode = old('node', ...flagsOf('a', {}))
  await oldNode.says('is ready')
  const login = [`--url=catenary://${addressOf('a')}`, `--secret-file=${directory('a').secretFile}`]
  // 0.6.0 leaves the value out of the node's saved options. A later change must not drop it from the znode.
  for (const line of [words, 'settings --late-after 200'])
    expect(await old(...line.split(' '), ...login).status).toBe(0)
  expect(await plainLogin()).toBe('+OK\r\n')
  await oldNode.end('SIGTERM')

  await node('a').says('is ready')
  expect(await plainLogin()).toMatch(reply)
  expect((await command('settings', ['a'])).output).toMatch(shown)
})
