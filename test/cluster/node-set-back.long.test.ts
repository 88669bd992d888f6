/**
 * A whole node returns from an older snapshot, beside a node that was absent (OUTAGES, "A node was set
 * back").
 */

import { cpSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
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

const PATIENTLY = { timeout: 120_000, interval: 500 }

const healthAt = (name: string) =>
  expect.poll(async () => (await command('health', [name])).output, PATIENTLY)

/** Runs a command at the coordinators of n1 and n2. */
async function repair(words: string): Promise<void> {
  const states = ['a', 'b'].map((name) => directory(name).state)
  const coordinators = states.map(({ host, ports }) => `${host}:${ports['coordinator-port']}`)
  const run = new Run([
    ...words.split(' '),
    `--coordinator=${coordinators}`,
    `--secret-file=${directory('a').secretFile}`,
  ])
  expect(await run.status, run.output).toBe(0)
}

test('the chain waits for the node that has the writes, and the recovery loses no key', async () => {
  const a = await found('a')
  const b = node('b', { join: await tokenOf('a') })
  await b.says('is ready')
  const c = node('c', { join: await tokenOf('a') })
  await c.says(REDUNDANT)
  await b.end('SIGTERM')
  cpSync(join(root, 'b'), join(root, 'snapshot'), { recursive: true })
  const restarted = node('b')
  await restarted.says(REDUNDANT)

  // The founder leads the coordinators. So n2 and n3 elect a leader, and later n1 and n2 use that term again.
  const writer = await clientOf(['b', 'c'])
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`)
  for (const key of keys) await writer.put(key, 'old')
  await a.end('SIGKILL')
  for (const key of keys) await writer.put(key, 'new')
  await writer.close()
  await Promise.all([restarted, c].map((run) => run.end('SIGKILL')))
  // A coordinator ends when it has noticed the end of its node.
  await expect.poll(() => ['b', 'c'].some(isCoordinatorRunning), PATIENTLY).toBe(false)
  rmSync(join(root, 'b'), { recursive: true })
  renameSync(join(root, 'snapshot'), join(root, 'b'))

  node('a')
  node('b')
  await healthAt('a').toContain(
    'c0 is down: it waits for n3, because n2 lacks writes of c0 that n1 has committed',
  )
  node('c')
  await healthAt('a').toMatch(/the coordinators have lost changes|all is well/)

  await repair('coordinator remove 3')
  await repair(`coordinator recover --from-servers ${['a', 'b', 'c'].map(addressOf)}`)
  await node('d', { join: await tokenOf('a') }).says('is ready')
  expect(await command('node remove n3', ['a'])).toMatchObject({ status: 0 })
  await healthAt('a').toContain('all is well')
  const values = await (await clientOf(['a', 'b', 'd'])).getMany(keys)
  expect(values.map((value) => value?.text())).toEqual(keys.map(() => 'new'))
}, 600_000)
