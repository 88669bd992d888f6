/**
 * A node returns from an older snapshot, and forms a majority with a node that has missed the newest writes.
 * See "A node was set back" in docs/operating/OUTAGES.md.
 */

import { cpSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { healthAt } from '../support/node-checks.ts'
import {
  addressOf,
  clientOf,
  command,
  directory,
  found,
  isCoordinatorRunning,
  node,
  REDUNDANT,
  Run,
  root,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

const SLOW_POLL = { timeout: 120_000, interval: 500 }

const expectHealthAt = (name: string) => expect.poll(() => healthAt(name), SLOW_POLL)

/** Runs a command at the coordinators of n1 and n2. */
async function runAtCoordinators(words: string): Promise<void> {
  const states = ['a', 'b'].map((name) => directory(name).state)
  const coordinators = states.map(({ host, ports }) => `${host}:${ports['coordinator-port']}`)
  const run = new Run([
    ...words.split(' '),
    `--coordinator=${coordinators}`,
    `--secret-file=${directory('a').secretFile}`,
  ])
  expect(await run.status, run.output).toBe(0)
}

test('after a node is set back, the chain waits for the newest writes, and none is lost', async () => {
  const a = await found('a')
  const b = node('b', { join: await tokenOf('a') })
  await b.says('is ready')
  const c = node('c', { join: await tokenOf('a') })
  await c.says(REDUNDANT)

  // The nodes a, b and c have the names n1, n2 and n3. Take a snapshot of n2.
  await b.end('SIGTERM')
  cpSync(join(root, 'b'), join(root, 'snapshot'), { recursive: true })
  const restarted = node('b')
  await restarted.says(REDUNDANT)

  // n1 dies between two rounds of writes. It has led the coordinators, so n2 and n3 elect a leader in a new
  // term. After n2 is set back, n1 and n2 know nothing of that term, and will use its number again.
  const writer = await clientOf(['b', 'c'])
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`)
  for (const key of keys) await writer.put(key, 'old')
  await a.end('SIGKILL')
  for (const key of keys) await writer.put(key, 'new')
  await writer.close()

  // Set n2 back. Now only n3 has the new values.
  await Promise.all([restarted, c].map((run) => run.end('SIGKILL')))
  // A coordinator ends when it has noticed the end of its node.
  await expect.poll(() => ['b', 'c'].some(isCoordinatorRunning), SLOW_POLL).toBe(false)
  rmSync(join(root, 'b'), { recursive: true })
  renameSync(join(root, 'snapshot'), join(root, 'b'))

  // n1 and n2 have a majority, but must not serve their old values.
  node('a')
  node('b')
  await expectHealthAt('a').toContain(
    'c0 is down: it waits for n3, because n2 lacks writes of c0 that n1 has committed',
  )
  node('c')
  await expectHealthAt('a').toMatch(/the coordinators have lost changes|all is well/)

  // The operator recovers the coordinators from the servers, and replaces n3.
  await runAtCoordinators('coordinator remove 3')
  await runAtCoordinators(`coordinator recover --from-servers ${['a', 'b', 'c'].map(addressOf)}`)
  await node('d', { join: await tokenOf('a') }).says('is ready')
  expect(await command('node remove n3', ['a'])).toMatchObject({ status: 0 })
  await expectHealthAt('a').toContain('all is well')
  const values = await (await clientOf(['a', 'b', 'd'])).getMany(keys)
  expect(values.map((value) => value?.text())).toEqual(keys.map(() => 'new'))
}, 600_000)
