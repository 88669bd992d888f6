/**
 * A cluster with IPv6 addresses only: every place that reads or shows `host:port` has to handle the brackets.
 */
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { connect } from '../../client/index.ts'
import { startLocalCluster } from '../../server/node/local/local-cluster.ts'
import { catenary } from '../cli/run-catenary.ts'
import { builtEntry } from '../support/cluster.ts'

test('coordinators, servers, clients and commands work on [::1]', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-ipv6-'))
  const cluster = await startLocalCluster({
    directory,
    entry: builtEntry(),
    coordinators: 3,
    servers: 2,
    replication: 2,
    redis: 'cluster',
    hostOf: () => ({ host: '::1', launcher: [] }),
  })
  const zk = coordinator({ servers: cluster.coordinatorAddresses })
  const client = await connect({ servers: cluster.clientServers })
  try {
    expect(cluster.coordinatorAddresses[0]).toMatch(/^\[::1\]:\d+$/)
    const config = new TextDecoder().decode((await zk.getData('/zookeeper/config')).data)
    // ZooKeeper's format is server.NUMBER=HOST:PEER_PORT:ELECTION_PORT:ROLE;HOST:CLIENT_PORT.
    expect(config).toMatch(/^server\.1=\[::1\]:\d+:\d+:participant;\[::1\]:\d+\n/)
    await client.put('k', 'v')
    expect((await client.get('k'))?.text()).toBe('v')
    const coordinatorFlags = ['--coordinator', cluster.coordinatorAddresses.join(',')]
    const members = await catenary(['coordinator', 'list', ...coordinatorFlags])
    // The table has one row for each of the three coordinators, with its address and its role.
    expect(members.stdout.match(/\[::1\]:\d+ │ (leader|follower)/g), members.stdout).toHaveLength(3)
    const serverFlags = ['--servers', cluster.clientServers.join(',')]
    const { status, stdout, stderr } = await catenary(['status', ...coordinatorFlags, ...serverFlags])
    expect(status, stdout + stderr).toBe(0)
  } finally {
    await client.close()
    await zk.close()
    await cluster.stop()
    await rm(directory, { recursive: true, force: true })
  }
})
