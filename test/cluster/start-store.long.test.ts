/** Uses `catenary/testing` as the test of an application does, with faults of several members. */
import { expect, onTestFinished, test } from 'vitest'
import { startStore } from '../../server/node/local/testing.ts'
import { builtEntry, STORY_TIMEOUT_MS } from '../support/cluster.ts'

test('the last of three members refuses writes, and its chain waits for it', {
  timeout: STORY_TIMEOUT_MS,
}, async () => {
  builtEntry()
  const store = await startStore({ replicas: 3 })
  onTestFinished(store.stop)
  const client = await store.connect({ timeoutMs: 60_000 })
  await client.put('k', 'acknowledged')
  const [lone, ...others] = await store.members()
  await Promise.all(others.map(({ name }) => store.kill(name)))
  await store.settled()
  await expect(client.put('k', 'refused', { timeoutMs: 3000 })).rejects.toThrow('takes no writes')

  await store.kill(lone.name)
  for (const { name } of others) await store.restart(name)
  expect((await store.members()).map(({ role }) => role).sort()).toEqual(['down', 'waiting', 'waiting'])
  await store.restart()
  expect((await client.get('k'))?.text()).toBe('acknowledged')
  await client.put('k', 'taken again')
})
