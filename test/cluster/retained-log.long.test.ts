/** Tests catching up on real nodes, when the missed entries are no longer in memory but only on the disk. */
import { expect, test } from 'vitest'
import { clientOf, command, found, node, REDUNDANT, tokenOf, useNodes } from '../support/nodes.ts'

useNodes()

const VALUE = new Uint8Array(512 * 1024).fill(7)
/** This many values fill the log in memory, and more than two segments of the log on the disk. */
const WRITE_COUNT = 300
const keyOfWrite = (i: number) => `k${i % 10}`

test('a returning member and a watch catch up from the disk of a node that has restarted', async () => {
  const a = await found('a')
  const b = node('b', { join: await tokenOf('a') })
  await b.says('is ready')
  const c = node('c', { join: await tokenOf('a') })
  await c.says(REDUNDANT)

  const client = await clientOf(['a', 'b'])
  await client.put('deleted', 'soon')
  const fromSeq = (await client.get('deleted'))?.version ?? 0

  // Node c misses these writes. Then the other nodes stop, so they have the entries only on their disks.
  await c.end('SIGKILL')
  await client.delete('deleted')
  for (let i = 0; i < WRITE_COUNT; i++) await client.put(keyOfWrite(i), VALUE)
  await Promise.all([a.end('SIGTERM'), b.end('SIGKILL')])

  const runs = ['a', 'b', 'c'].map((name) => node(name, { 'log-level': 'info' }))
  await runs[2]?.says(REDUNDANT)
  const logs = runs.map(({ output }) => output).join('\n')
  // Node c, whose server is n3, got the entries from a log on a disk, and needed no copy of a store.
  expect(logs).toMatch(/links n3 .*from its disk/)
  expect(logs).not.toMatch(/sends a snapshot|compares the stores/)
  expect(await command('scrub', ['a'])).toMatchObject({ status: 0 })

  // The watch begins with two changes of the key "deleted": its put and its deletion.
  const expected = ['deleted', 'deleted', ...Array.from({ length: WRITE_COUNT }, (_, i) => keyOfWrite(i))]
  const keys: string[] = []
  for await (const { key } of client.watch('', { fromSeq })) {
    keys.push(key)
    if (keys.length === expected.length) break
  }
  expect(keys).toEqual(expected)
})
