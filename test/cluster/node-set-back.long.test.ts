/**
 * A node returns from an older snapshot, and forms a majority with a node that has missed the newest writes.
 * See "A node was set back" in docs/operating/OUTAGES.md.
 *
 * A node says `REDUNDANT` when the cluster can survive the loss of any one node.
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

/** The directories of the nodes n1, n2 and so on. The cluster numbers its nodes in the order of joining. */
const [N1, N2, N3, N4] = ['a', 'b', 'c', 'd']

const SLOW_POLL = { timeout: 120_000, interval: 500 }

const expectHealthAt = (name: string) => expect.poll(() => healthAt(name), SLOW_POLL)

/** Runs a command at the coordinators of n1 and n2. */
async function runAtCoordinators(words: string): Promise<void> {
  const states = [N1, N2].map((name) => directory(name).state)
  const coordinators = states.map(({ host, ports }) => `${host}:${ports['coordinator-port']}`)
  const run = new Run([
    ...words.split(' '),
    `--coordinator=${coordinators}`,
    `--secret-file=${directory(N1).secretFile}`,
  ])
  expect(await run.status, run.output).toBe(0)
}

test('after a node is set back, the chain waits for the newest writes, and none is lost', async () => {
  const n1 = await found(N1)
  const n2 = node(N2, { join: await tokenOf(N1) })
  await n2.says('is ready')
  const n3 = node(N3, { join: await tokenOf(N1) })
  await n3.says(REDUNDANT)

  // Take a snapshot of n2, before the first write.
  await n2.end('SIGTERM')
  cpSync(join(root, N2), join(root, 'snapshot'), { recursive: true })
  const restartedN2 = node(N2)
  await restartedN2.says(REDUNDANT)

  // n1 dies between two rounds of writes. It has led the coordinators, so n2 and n3 elect a leader in a new
  // term. After n2 is set back, n1 and n2 know nothing of that term, and will use its number again.
  const writer = await clientOf([N2, N3])
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`)
  for (const key of keys) await writer.put(key, 'old')
  await n1.end('SIGKILL')
  for (const key of keys) await writer.put(key, 'new')
  await writer.close()

  // Set n2 back. Now only n3 has the new values.
  await Promise.all([restartedN2, n3].map((run) => run.end('SIGKILL')))
  // A coordinator ends when it has noticed the end of its node.
  await expect.poll(() => [N2, N3].some(isCoordinatorRunning), SLOW_POLL).toBe(false)
  rmSync(join(root, N2), { recursive: true })
  renameSync(join(root, 'snapshot'), join(root, N2))

  // n1 and n2 have a majority, but must not serve. The cluster notices that n2 was set back, because it
  // lacks even the first round of writes, which n1 has.
  node(N1)
  node(N2)
  await expectHealthAt(N1).toContain(
    'c0 is down: it waits for n3, because n2 lacks writes of c0 that n1 has committed',
  )
  node(N3)
  // This only waits until the chain no longer waits for n3. The recovery follows after either report.
  await expectHealthAt(N1).toMatch(/the coordinators have lost changes|all is well/)

  // The operator recovers the coordinators from the servers, and replaces n3.
  await runAtCoordinators('coordinator remove 3') // the coordinator of n3
  await runAtCoordinators(`coordinator recover --from-servers ${[N1, N2, N3].map(addressOf)}`)
  await node(N4, { join: await tokenOf(N1) }).says('is ready')
  expect(await command('node remove n3', [N1])).toMatchObject({ status: 0 })
  await expectHealthAt(N1).toContain('all is well')
  const values = await (await clientOf([N1, N2, N4])).getMany(keys)
  expect(values.map((value) => value?.text())).toEqual(keys.map(() => 'new'))
}, 600_000)
