/**
 * A server without readers lets its read lease expire. These tests check that everything which needs a lease
 * still works at such an idle server.
 */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { catenary } from '../cli/run-catenary.ts'
import { until, withCluster } from '../support/cluster.ts'

const untilIdle = (cluster: LocalCluster) =>
  until('no server has a lease', async () =>
    (await cluster.serverStatuses()).every((status) => status?.leaseMs === 0),
  )

test('a watch from beyond the log of an idle replica ends with POSITION_LOST, also if the log grows', () =>
  withCluster({ coordinators: 1 }, async ({ cluster, connect }) => {
    const client = await connect()
    const first = await client.put('first', 'value')
    if (!first.applied) throw new Error('the first write was refused')
    // The watch begins three entries beyond the log. In the first round, the log stays as it is. In the
    // second, writes pass that position, but they must not make the watch valid.
    const entriesBeyondLog = 3
    for (const writeCount of [0, entriesBeyondLog + 1]) {
      await untilIdle(cluster)
      // A paused coordinator gives no lease, so the watch is still waiting while the log grows.
      if (writeCount > 0) cluster.process('coordinator-1').signal('SIGSTOP')
      const outcome = client
        .watch('', { fromSeq: first.version + entriesBeyondLog })
        .next()
        .catch((error: unknown) => error)
      // The watch must arrive before the writes. These reads follow it on the connection to each replica.
      // 'spread' is repeated so that a read also reaches the middle one.
      for (const readPolicy of ['head', 'spread', 'spread', 'spread', 'tail'] as const)
        await client.get('first', { consistency: 'eventual', readPolicy })
      await Promise.all(Array.from({ length: writeCount }, (_, i) => client.put(`k${i}`, 'value')))
      expect(await outcome).toMatchObject({ code: 'POSITION_LOST' })
    }
  }))

test.each(['craq', 'hermes', 'primary-backup-local'] as const)(
  'idle servers of %s answer a strong read, and get a lease',
  (protocol) =>
    withCluster({ coordinators: 1, protocol }, async ({ cluster, connect }) => {
      const client = await connect()
      await client.put('key', 'value')
      await untilIdle(cluster)
      await until('a read has made a server get a lease', async () => {
        expect((await client.get('key'))?.text()).toBe('value')
        return (await cluster.serverStatuses()).some((status) => (status?.leaseMs ?? 0) > 0)
      })
    }),
)

test('idle servers are healthy, and serve weak reads, caches, watches, backups and slot moves', () =>
  withCluster({ coordinators: 1, chains: 2 }, async ({ cluster, connect }) => {
    const client = await connect()
    await client.put('key', 'old')
    // The command must succeed. Returns its standard output.
    const runWhenIdle = async (...words: string[]) => {
      await untilIdle(cluster)
      const ended = await catenary([...words, '--servers', cluster.clientServers.join(',')])
      expect(ended).toMatchObject({ status: 0 })
      return ended.stdout
    }

    // The status calls the lease "idle" and not "none", and the checks of health pass.
    const status = await runWhenIdle('status')
    expect(status).toContain('idle')
    expect(status).not.toContain('none')
    expect(await runWhenIdle('health')).toContain('all is well')
    for (const { name } of cluster.servers)
      expect((await fetch(`http://127.0.0.1:${cluster.httpPort(name)}/readyz`)).status).toBe(200)

    // A backup succeeds.
    await runWhenIdle('backup', 'take', join(cluster.options.directory, 'idle.backup'))

    // Weak reads are served at both ends of the chain.
    for (const consistency of ['eventual', { maxAgeMs: 1000 }, { maxVersions: 1 }] as const)
      for (const readPolicy of ['head', 'tail'] as const) {
        await untilIdle(cluster)
        expect((await client.get('key', { consistency, readPolicy }))?.text()).toBe('old')
      }

    // A client's cache is filled, and is invalidated by a write.
    await untilIdle(cluster)
    const caching = await connect({ cache: true })
    expect((await caching.get('key'))?.text()).toBe('old')
    await client.put('key', 'new')
    expect((await caching.get('key'))?.text()).toBe('new')
    await caching.close()

    // Slots move between idle chains. This range has nearly all of the 16384 slots.
    await runWhenIdle('slots', 'move', '0-16000', '--to', 'c1', '--wait')
    await untilIdle(cluster)
    expect((await client.get('key'))?.text()).toBe('new')

    // A watch starts, and delivers a change.
    await untilIdle(cluster)
    const watch = client.watch('key')
    await watch.ready()
    await client.put('key', 'newest')
    expect((await watch.next()).value).toMatchObject({ key: 'key' })
  }))
