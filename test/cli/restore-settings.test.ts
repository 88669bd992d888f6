import { expect, test } from 'vitest'
import { planSettings, type RestoreTarget } from '../../cli/backup/restore-settings.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'

const NEW: ClusterOptions = {
  clusterId: 'new',
  chainCount: 1,
  replicationFactor: 3,
  durability: 'sync',
  replication: 'craq',
  sessionTimeoutMs: 3000,
}

/** Each of these differs from the setting of the new cluster. */
const CHANGED_SETTINGS = {
  sessionTimeoutMs: 5000,
  silenceMs: 700,
  aloneAfterMs: 'never',
  lateAfterMs: 400,
  autoBalance: true,
  autoCompact: false,
  demoteSlow: false,
} as const

/**
 * Restores a backup of a cluster with the options `old` into a new cluster of three servers. Returns the
 * options that the new cluster has afterwards, and the warnings. `hasNodes` says that a cluster runs as
 * `catenary node`.
 */
function restore(old: Partial<ClusterOptions>, differences: Partial<RestoreTarget> = {}) {
  const target = { options: NEW, servers: [{}, {}, {}], hasNodes: true, usesTls: true, ...differences }
  const { change, warnings } = planSettings({ options: { ...NEW, ...old }, hasNodes: true }, target)
  // The options are stored as JSON, which drops the settings that the change makes undefined.
  return { options: JSON.parse(JSON.stringify({ ...target.options, ...change })), warnings }
}

test('the settings are those of the backup, and the identity is that of the new cluster', () => {
  const identity = { clusterId: 'old', generation: 4, revision: 9, replaced: 'older', protocolVersion: 10 }
  expect(restore({ ...CHANGED_SETTINGS, ...identity })).toEqual({
    options: { ...NEW, ...CHANGED_SETTINGS },
    warnings: [],
  })
})

test('a setting that had its default in the backup is reset to the default', () => {
  expect(restore({}, { options: { ...NEW, ...CHANGED_SETTINGS } })).toEqual({ options: NEW, warnings: [] })
})

// Each row has a setting of the backup, what is special about the new cluster, and the warning. The new
// cluster keeps its own setting.
test.each<[Partial<ClusterOptions>, Partial<RestoreTarget>, RegExp]>([
  [{ replicationFactor: 5 }, {}, /replicas 5 .* 3 data servers/],
  [{ replicationFactor: 1 }, {}, /replicas 1 .* one copy/],
  [{ chainCount: 4 }, {}, /chains 4 .* has 1/],
  [{ replication: 'primary-backup' }, {}, /replication primary-backup/],
  [{ placement: [{ site: 'a', members: 3 }] }, {}, /placement a:3 .* 0 of 3 servers/],
  [{ plainRedis: false }, { usesTls: false }, /plain-redis off .* no TLS/],
  [{ zookeeperApps: 'plain' }, { hasNodes: false }, /zookeeper-apps plain .* `catenary node`/],
])('a setting that does not fit the new cluster is skipped with a warning: %j', (old, target, warning) => {
  expect(restore(old, target)).toEqual({ options: NEW, warnings: [expect.stringMatching(warning)] })
})

test('a shorter chain, and a limit of the wait for other members, are restored with a warning', () => {
  for (const [old, warning] of [
    [{ replicationFactor: 2 }, 'while only one serves'],
    [{ aloneAfterMs: 300_000 }, 'resets itself'],
  ])
    expect(restore(old)).toEqual({
      options: { ...NEW, ...old },
      warnings: [expect.stringContaining(warning)],
    })
})

test('nodes do not get the limit of the wait that `catenary dev` has chosen by itself', () => {
  const target = { options: NEW, servers: [{}, {}, {}], hasNodes: true, usesTls: true }
  const { change, warnings } = planSettings(
    { options: { ...NEW, aloneAfterMs: 3000 }, hasNodes: false },
    target,
  )
  expect(change.aloneAfterMs).toBeUndefined()
  expect(warnings).toContainEqual(expect.stringContaining('alone-after 3000 is not restored'))
})

test('a weaker durability is restored with a warning', () => {
  expect(restore({ durability: 'interval' })).toEqual({
    options: { ...NEW, durability: 'interval' },
    warnings: [expect.stringContaining('lose power')],
  })
})

test.each<[Partial<ClusterOptions>, Partial<ClusterOptions>, string]>([
  [{ plainRedis: true }, {}, '--plain-redis on'],
  [{ plainRedis: true }, { plainRedis: false }, '--plain-redis on'],
  [{ openSentinel: true }, {}, '--open-sentinel on'],
  [{ zookeeperApps: 'tls' }, {}, '--zookeeper-apps tls'],
  [{ zookeeperApps: 'plain' }, { zookeeperApps: 'tls' }, '--zookeeper-apps plain'],
])('a backup with %j does not open the port of a cluster with %j', (old, current, flag) => {
  const options = { ...NEW, ...current }
  expect(restore(old, { options })).toEqual({ options, warnings: [expect.stringContaining(flag)] })
})

test.each([true, false])('a backup that does not name plain-redis leaves it at %s', (plainRedis) => {
  const options = { ...NEW, plainRedis }
  expect(restore({}, { options })).toEqual({ options, warnings: [] })
})

test('a backup closes the ports that were closed in its cluster', () => {
  const options = { ...NEW, plainRedis: true, openSentinel: true, zookeeperApps: 'plain' } as const
  const closed = { plainRedis: false, zookeeperApps: 'tls' } as const
  expect(restore(closed, { options })).toEqual({ options: { ...NEW, ...closed }, warnings: [] })
})
