/** Rows that no checksum shows to be wrong are found by `catenary scrub`, and repaired, on real processes. */

import { join } from 'node:path'
import { type Database, open } from 'lmdb'
import { expect, test } from 'vitest'
import { generateSecret } from '../../runtime/security/secret.ts'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { catenary } from '../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'

/** Each key in the file begins with the byte 1 (see physical-keys.ts). */
const rowKey = (key: string) => Buffer.concat([Buffer.of(1), Buffer.from(key)])

/** Stops n2, lets `edit` use the items in its file, waits for `meanwhile`, and starts n2 again. */
async function editItems<Result>(
  cluster: LocalCluster,
  edit: (items: Database<Buffer, Buffer>) => Result,
  meanwhile = async () => {},
) {
  await cluster.process('n2').stop()
  const root = open({ path: join(cluster.dataDirectory('n2'), 'chains', 'c0'), noSubdir: false })
  const result = edit(root.openDB({ name: 'items', encoding: 'binary', keyEncoding: 'binary' }))
  await root.close()
  await meanwhile()
  cluster.process('n2').start()
  await until('n2 serves', async () => (await cluster.serverStatus('n2'))?.replicas[0]?.serving === true)
  await cluster.untilWhole()
  return result
}

test('a stale row and a missing row are repaired', { timeout: STORY_TIMEOUT_MS }, () =>
  withCluster({ coordinators: 1, secret: generateSecret() }, async ({ cluster, connect }) => {
    const env = {
      CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(),
      CATENARY_SERVERS: cluster.clientServers.join(),
    }
    const run = (command: string) =>
      catenary([command, '--secret-file', join(cluster.options.directory, 'cluster.secret')], { env })
    const untilRepaired = async () => {
      await until('n2 is rebuilt', async () => (await cluster.serverStatus('n2'))?.damage?.repairs === 1)
      await cluster.untilWhole()
    }
    const client = await connect()
    await Promise.all(Array.from({ length: 1500 }, (_, i) => client.put(`key ${i}`, 'old')))
    const [oldRow, otherOldRow] = await editItems(cluster, (items) => {
      const rowOf = (key: string) => Buffer.from(items.get(rowKey(key)) ?? [])
      return [rowOf('key 700'), rowOf('key 701')] as const
    })
    for (const key of ['key 700', 'key 701']) await client.put(key, 'new')
    expect(await catenary(['scrub'], { env })).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('--secret-file'),
    })

    await editItems(cluster, (items) => items.putSync(rowKey('key 700'), oldRow))
    expect(await run('scrub')).toMatchObject({
      status: 1,
      stdout: expect.stringMatching(/! n2 ha. damaged data of c0.* outvoted/),
      stderr: expect.stringContaining('100 % scrubbed'),
    })
    await untilRepaired()
    const { stdout } = await run('health')
    expect(stdout).toMatch(/n2 had damaged data of c0, and was repaired.*the last scrub of c0 ended at/s)

    await editItems(cluster, (items) => {
      items.putSync(rowKey('key 700'), oldRow)
      expect(items.removeSync(rowKey('key 3'))).toBe(true)
    })
    await run('scrub')
    await untilRepaired()

    // This scrub skips n2. No further order is needed to find its row.
    await editItems(
      cluster,
      (items) => items.putSync(rowKey('key 701'), otherOldRow),
      async () => {
        expect((await run('scrub')).stdout).toContain('n2 does not answer, and was skipped')
      },
    )
    await untilRepaired()
    expect(await run('scrub')).toMatchObject({ status: 0, stdout: expect.stringContaining('no damage') })
    // A row ends with its value, which has three bytes here.
    const rows = await editItems(cluster, (items) =>
      ['key 3', 'key 700'].map((key) => items.get(rowKey(key))?.subarray(-3).toString()),
    )
    expect(rows).toEqual(['old', 'new'])
    expect((await cluster.serverStatus('n2'))?.replicas[0]?.scrub?.endedAtWallMs).toBeGreaterThan(0)
  }),
)

test(
  'a key on which two replicas disagree without a majority is refused, also to backups and after a restart, until it is overwritten',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ coordinators: 1, servers: 2, replication: 2 }, async ({ cluster, connect }) => {
      const env = {
        CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(),
        CATENARY_SERVERS: cluster.clientServers.join(),
      }
      const backUp = () => catenary(['backup', join(cluster.options.directory, 'tied.backup')], { env })
      const client = await connect()
      await client.put('flag', 'old')
      await client.put('revoked', 'old')
      const oldRows = await editItems(cluster, (items) =>
        ['flag', 'revoked'].map((key) => [rowKey(key), Buffer.from(items.get(rowKey(key)) ?? [])] as const),
      )
      await client.put('flag', 'new')
      await client.delete('revoked')
      await client.put('granted', 'new')
      // One row comes back and another one vanishes, so the count of n2 shows nothing.
      await editItems(cluster, (items) => {
        for (const [key, row] of oldRows) items.putSync(key, row)
        items.removeSync(rowKey('granted'))
      })
      expect((await catenary(['scrub'], { env })).stdout).toContain('those keys are refused')
      // This only restarts n2.
      await editItems(cluster, () => {})
      for (let i = 0; i < 10; i++) {
        expect(Buffer.from((await client.get('flag'))?.value ?? []).toString()).toBe('new')
        for (const key of ['granted', 'revoked'])
          await expect(client.get(key)).rejects.toMatchObject({ code: 'DAMAGED' })
      }
      expect(await backUp()).toMatchObject({ status: 1, stderr: expect.stringContaining('differ in a key') })
      await client.put('granted', 'again')
      await client.delete('revoked')
      expect(await client.get('revoked')).toBeNull()
      expect(await backUp()).toMatchObject({ status: 0 })
    }),
)
