import { afterEach, describe, expect, test } from 'vitest'
import type { Identification } from '../../../client/coordinator/api.ts'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import type { CoordinatorOptions } from '../../../coordinator/process/options.ts'
import { whyCoordinatorNotSynced } from '../../../coordinator/process/status.ts'
import {
  formatEnsembleRow,
  parseEnsembleConfig,
  placeholderElectionPort,
} from '../../../coordinator/znodes/ensemble-rows.ts'
import { aclDigestId } from '../../../protocol/zookeeper/digest.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { Ensemble, eventually } from './ensemble.ts'
import { textOf } from './raw-client.ts'

useCountedTime()

const CONFIG_PATH = '/zookeeper/config'
const open: { close(): Promise<void> }[] = []
afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close()
})

/** Prepares `preparedCount` coordinators, and starts only 1 to 3. */
async function startThree(
  preparedCount: number,
  options: Partial<CoordinatorOptions> = {},
): Promise<Ensemble> {
  const ensemble = await Ensemble.prepare(preparedCount, options)
  open.push({ close: () => ensemble.stop() })
  for (const n of [1, 2, 3]) await ensemble.up(n, { members: ensemble.members.slice(0, 3) })
  await ensemble.leader()
  return ensemble
}

function clientOf(ensemble: Ensemble, auth: readonly Identification[] = []): CoordinatorClient {
  const servers = ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`).join(',')
  const client = coordinator({ servers, auth })
  open.push(client)
  return client
}

/** Returns a member's row of the ensemble's configuration, as `reconfig` takes it. */
function rowOf(ensemble: Ensemble, number: number, role: 'participant' | 'observer' = 'participant'): string {
  const member = ensemble.members[number - 1]
  if (member === undefined) throw new RangeError(`there is no member ${number}`)
  const { host, peerPort, clientPort } = member
  return formatEnsembleRow({
    number,
    host,
    peerPort,
    electionPort: placeholderElectionPort(peerPort),
    role,
    clientHost: host,
    clientPort,
  })
}

/**
 * Reads the ensemble's configuration. A client may have to reconnect first, because a coordinator that was
 * removed, or that is installing a snapshot, disconnects its clients.
 */
const readConfigWithRetry = (client: CoordinatorClient) =>
  eventually('a member says who belongs to the ensemble', () =>
    readConfig(client).catch((error: { code: string }) => {
      if (error.code === 'CONNECTION_LOSS') return null
      throw error
    }),
  )

/** Returns the number and the role of each member, such as `1 participant`. A participant votes. */
async function readConfig(client: CoordinatorClient) {
  await client.sync(CONFIG_PATH)
  const config = parseEnsembleConfig(textOf((await client.getData(CONFIG_PATH)).data))
  return config?.rows.map(({ number, role }) => `${number} ${role}`)
}

/**
 * Waits for the first configuration. It retries, because on a busy machine a leader may resign during the
 * start.
 */
const untilFirstConfig = (client: CoordinatorClient) =>
  eventually('the first configuration is stored', () => readConfig(client).catch(() => null))

/** Returns the error code of a request, or `done` if it succeeds. */
const outcomeOf = (work: Promise<unknown>) =>
  work.then(
    () => 'done',
    (error: { code: string }) => error.code,
  )

describe('reconfig', () => {
  test('replaces a member by one that needs a snapshot, and fires a watch on the config', async () => {
    const ensemble = await startThree(4, {
      snapshotEntries: 50,
      raftLimits: { retainedEntriesMax: 5, snapshotChunkBytesMax: 2000 },
    })
    const client = clientOf(ensemble)
    expect(await untilFirstConfig(client)).toEqual(['1 participant', '2 participant', '3 participant'])
    await Promise.all(Array.from({ length: 200 }, (_, n) => client.create(`/n${n}`, 'x'.repeat(50))))

    // Member 4 replaces member 3. The leader no longer has the first entries, so 4 needs a snapshot.
    let watchEvents = 0
    await client.getData(CONFIG_PATH, { watch: () => (watchEvents += 1) })
    await ensemble.up(4, { joins: true })
    const reply = await client.reconfig({ joining: rowOf(ensemble, 4), leaving: '3' })
    expect(textOf(reply.data)).toContain(rowOf(ensemble, 4))
    expect(reply.stat.version).toBeGreaterThan(1)
    expect(watchEvents).toBe(1)
    expect(await readConfigWithRetry(client)).toEqual(['1 participant', '2 participant', '4 participant'])
    expect(ensemble.at(4).status().znodes).toBeGreaterThan(200)

    // The new configuration survives a restart, and overrides the member list in the start options. Once
    // members 3 and 1 are down, a majority needs the restarted member 4.
    await ensemble.down(4)
    await ensemble.down(3)
    const onlyMember4 = ensemble.members.slice(3)
    await ensemble.up(4, { joins: true, members: onlyMember4 })
    await ensemble.down(1)
    await eventually('members 2 and 4 accept a write', async () => {
      const outcome = await outcomeOf(client.create('/after', null))
      return outcome === 'done' || outcome === 'NODE_EXISTS'
    })
  })

  test('a member that was down while its leader joined can answer that leader', async () => {
    const ensemble = await startThree(4)
    const client = clientOf(ensemble)
    await untilFirstConfig(client)

    // Member 3 stops with a configuration that does not name member 4.
    await eventually('3 has the first configuration', () => ensemble.at(3).memberAddresses.length === 3)
    await ensemble.down(3)
    await ensemble.up(4, { joins: true })
    await eventually('4 replaces 2', async () => {
      // Either change may be interrupted by an election, so only the resulting configuration is checked.
      await outcomeOf(client.reconfig({ joining: rowOf(ensemble, 4) }))
      await outcomeOf(client.reconfig({ leaving: '2' }))
      return `${await readConfigWithRetry(client)}` === '1 participant,3 participant,4 participant'
    })

    // Restart member 1 until member 4 wins the election.
    await ensemble.down(2)
    await eventually('4 leads', async () => {
      if ((await ensemble.leader()) === 4) return true
      await ensemble.down(1)
      await ensemble.up(1)
      return false
    })

    // Member 3 returns with its old list of members. It must learn the address of its leader to answer it.
    await ensemble.up(3, { members: ensemble.members.slice(0, 3) })
    await eventually('3 catches up', () => whyCoordinatorNotSynced(ensemble.at(3).status()) === null)
    expect(ensemble.at(3).memberAddresses).toContainEqual(ensemble.addressOf(4))
  })

  test('needs the cluster’s login if there is one, even from the same machine', async () => {
    const clusterLogin = { scheme: 'digest', auth: 'catenary:secret' }
    const ensemble = await startThree(3, {
      trusted: [{ scheme: 'digest', id: aclDigestId(clusterLogin.auth) }],
    })
    const unauthenticated = clientOf(ensemble)
    await untilFirstConfig(unauthenticated)
    expect(await outcomeOf(unauthenticated.reconfig({ leaving: '2,3' }))).toBe('NO_AUTH')
    await unauthenticated.addAuth('digest', 'catenary:guess')
    expect(await outcomeOf(unauthenticated.reconfig({ leaving: '2,3' }))).toBe('NO_AUTH')
    expect(await readConfigWithRetry(unauthenticated)).toHaveLength(3)
    expect(await outcomeOf(clientOf(ensemble, [clusterLogin]).reconfig({ leaving: '3' }))).toBe('done')
    expect(await readConfigWithRetry(unauthenticated)).toHaveLength(2)
  })

  // Apache ZooKeeper's parser refuses a configuration row that has only one port. So does the client library
  // Curator, which uses that parser.
  test('rows with one port for peers and elections are corrected', async () => {
    const ensemble = await startThree(3)
    const client = clientOf(ensemble)
    await untilFirstConfig(client)
    // Write the row of member 1 with its peer port in place of its election port.
    const [first] = ensemble.members
    const port = first?.peerPort ?? 0
    const onePortRow = rowOf(ensemble, 1).replace(
      `${port}:${placeholderElectionPort(port)}`,
      `${port}:${port}`,
    )
    expect(textOf((await client.reconfig({ joining: onePortRow })).data)).toContain(onePortRow)
    await eventually('the row is corrected', async () => {
      const { data } = await client.getData(CONFIG_PATH)
      return textOf(data).includes(rowOf(ensemble, 1))
    })
  })

  test('a member that is added as an observer serves clients', async () => {
    const ensemble = await startThree(4)
    const client = clientOf(ensemble)
    await ensemble.up(4, { joins: true })
    await client.reconfig({ joining: rowOf(ensemble, 4, 'observer') })
    expect(await readConfigWithRetry(client)).toContain('4 observer')
    await eventually('the observer accepts a client', async () => {
      const observerClient = await ensemble.tryConnect(4)
      await observerClient?.close()
      return observerClient
    })
    // In Raft, an observer is a follower without a vote. raft/membership.test.ts tests that it has none.
    expect(ensemble.at(4).status().role).toBe('follower')
  })

  test('is refused for a wrong version, bad syntax, another change under way, or no majority', async () => {
    const ensemble = await startThree(4, { reconfigTimeoutMs: 300 })
    const client = clientOf(ensemble)
    await untilFirstConfig(client)

    // These requests are invalid: a wrong version, a row without ports, and no member left.
    expect(await outcomeOf(client.reconfig({ leaving: '3', version: 1_000_000 }))).toBe('BAD_VERSION')
    expect(await outcomeOf(client.reconfig({ joining: 'server.4=nowhere' }))).toBe('BAD_ARGUMENTS')
    expect(await outcomeOf(client.reconfig({ leaving: '1,2,3' }))).toBe('BAD_ARGUMENTS')

    // Member 4 is not running, so its addition fails in the end. Until then, other changes are refused.
    const addition = outcomeOf(client.reconfig({ joining: rowOf(ensemble, 4) }))
    const otherClient = clientOf(ensemble)
    expect(await outcomeOf(otherClient.reconfig({ leaving: '3' }))).toBe('RECONFIG_IN_PROGRESS')
    expect(await addition).toBe('NEW_CONFIG_NO_QUORUM')
    // A failed reconfig is not undone, so member 4 may still be listed without a vote.
    await client.reconfig({ leaving: '4' })

    const leader = await ensemble.leader()
    const [stopped = 0, running = 0] = [1, 2, 3].filter((n) => n !== leader)
    await ensemble.down(stopped)
    // Removing the running follower would leave two members, of which only the leader runs. That is not a
    // majority. Removing the stopped follower is allowed.
    await eventually('the removal is refused', async () => {
      const outcome = await outcomeOf(client.reconfig({ leaving: String(running) }))
      if (outcome !== 'CONNECTION_LOSS') expect(outcome).toBe('NEW_CONFIG_NO_QUORUM')
      return outcome !== 'CONNECTION_LOSS'
    })
    expect(await outcomeOf(client.reconfig({ leaving: String(stopped) }))).toBe('done')
  })

  test('is allowed only to the administrator, if one is named', async () => {
    const ensemble = await startThree(3, { superDigest: aclDigestId('super:test') })
    const client = clientOf(ensemble)
    await untilFirstConfig(client)
    expect(await outcomeOf(client.reconfig({ leaving: '3' }))).toBe('NO_AUTH')
    await client.addAuth('digest', 'super:test')
    expect(await outcomeOf(client.reconfig({ leaving: '3' }))).toBe('done')
  })
})
