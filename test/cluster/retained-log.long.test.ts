/** Tests catching up on real nodes, when the missed entries are no longer in memory but only on the disk. */
import { expect, test } from 'vitest'
import { clientOf, command, found, node, REDUNDANT, tokenOf, useNodes } from '../support/nodes.ts'

useNodes()

const VALUE = new Uint8Array(512 * 1024).fill(7)
/** This many values fill the log in memory, and more than two segments of the log on the disk. */
const WRITE_COUNT = 300
/** The node that misses the writes. It joins third, so its server has the id n3 in the logs. */
const RETURNING = { name: 'c', serverId: 'n3' }
const keyOfWrite = (i: number) => `k${i % 10}`

test('a returning node and a watch catch up from the disk of another node that has restarted', async () => {
  const a = await found('a')
  const b = node('b', { join: await tokenOf('a') })
  await b.says('is ready')
  const returning = node(RETURNING.name, { join: await tokenOf('a') })
  await returning.says(REDUNDANT)

  const client = await clientOf(['a', 'b'])
  await client.put('deleted', 'soon')
  const fromSeq = (await client.get('deleted'))?.version ?? 0

  // One node misses these writes. Then the other nodes stop, so they have the entries only on their disks.
  await returning.end('SIGKILL')
  await client.delete('deleted')
  for (let i = 0; i < WRITE_COUNT; i++) await client.put(keyOfWrite(i), VALUE)
  await Promise.all([a.end('SIGTERM'), b.end('SIGKILL')])

  const restart = (name: string) => node(name, { 'log-level': 'info' })
  const others = [restart('a'), restart('b')]
  const returned = restart(RETURNING.name)
  await returned.says(REDUNDANT)
  const logs = [...others, returned].map(({ output }) => output).join('\n')
  // The returning node got the entries from its predecessor's disk, and needed no copy of a store.
  expect(logs).toMatch(new RegExp(`links ${RETURNING.serverId} .*with the log from its disk`))
  expect(logs).not.toMatch(/sends a snapshot|compares the stores/)
  // A scrub finds the same rows at all members.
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
