import pino from 'pino'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { coordinator } from '../../../client/coordinator/client.ts'
import { changeClusterOptions } from '../../../coordinator/manager-process/cluster-znode.ts'
import type { Manager } from '../../../coordinator/manager-process/manager-loop.ts'
import { startManager } from '../../../coordinator/manager-process/start-manager.ts'
import { parseChainConfigJson } from '../../../protocol/chain-config.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { FakeDataServer } from './fake-data-server.ts'
import { TinyCoordinator } from './tiny-coordinator.ts'

useCountedTime()

/** A coordinator in this process. The tests read its znodes directly. */
let zk: TinyCoordinator
let managers: Manager[]
let servers: FakeDataServer[]
let logLines: string[]

beforeEach(async () => {
  zk = new TinyCoordinator()
  await zk.start()
  managers = []
  servers = []
  logLines = []
})
afterEach(async () => {
  for (const manager of managers) await manager.stop()
  for (const { client } of servers) await client.close()
  await zk.stop()
})

function addManager(name: string, { chainCount = 1 } = {}): Manager {
  const logger = pino(
    { level: 'debug' },
    { write: (line) => logLines.push((JSON.parse(line) as { msg: string }).msg) },
  )
  const manager = startManager({
    coordinator: zk.address,
    name,
    options: {
      chainCount,
      replicationFactor: 3,
      durability: 'sync',
      replication: 'craq',
      sessionTimeoutMs: 2_000,
    },
    logger,
    limits: { graceMs: 0, rejoinBackoffMs: 0, quietMs: 0 },
  })
  managers.push(manager)
  return manager
}

/** Registers a data server. `holds` is the data that it has kept from an earlier run, for each chain. */
async function addServer(id: string, holds: FakeDataServer['holds'] = {}): Promise<FakeDataServer> {
  const server = new FakeDataServer(id, zk.address, holds)
  servers.push(server)
  await server.register()
  return server
}

function expireSessionOf(id: string): void {
  const server = servers.find((candidate) => candidate.id === id)
  if (server === undefined) throw new Error(`there is no server ${id}`)
  zk.expire(server.client.session.sessionId)
}

/** Describes a chain as `n1 n2* +n3`: `*` does not serve yet, `-` is leaving, and `+` is joining. */
function describeChain(id = 'c0'): string {
  const config = parseChainConfigJson(zk.text(`/catenary/chains/${id}`) ?? '')
  if (!config) return 'none'
  const members = config.members.map((m) => `${m.server}${m.serving ? '' : '*'}${m.leaving ? '-' : ''}`)
  return [...members, ...(config.joining ? [`+${config.joining.server}`] : [])].join(' ')
}

const chainLength = () => describeChain().split(' ').length
const isChainStable = () => !/[*+-]/.test(describeChain())

const untilEqual = (read: () => unknown, value: unknown) => expect.poll(read, { interval: 10 }).toEqual(value)

const untilLogged = (line: string) => expect.poll(() => logLines).toContain(line)

describe('one manager', () => {
  test('leaves a chain of another cluster alone, and manages its own', async () => {
    addManager('m1', { chainCount: 2 })
    const [n1, , n3] = [await addServer('n1'), await addServer('n2'), await addServer('n3')]
    await untilEqual(() => [describeChain('c0'), describeChain('c1')], ['n1 n2 n3', 'n2 n3 n1'])
    const path = '/catenary/chains/c0'
    const foreign = JSON.stringify({ ...JSON.parse(zk.text(path) ?? ''), clusterId: 'another' })
    await n1.client.setData(path, foreign)
    // n3 is a member of both chains. When it stops, the manager repairs only c1.
    await n3.client.close()
    await untilEqual(() => describeChain('c1'), 'n2 n1')
    expect(zk.text(path)).toBe(foreign)
  })

  test('founds the cluster, creates chains, and replaces dead and drained servers', async () => {
    const manager = addManager('m1', { chainCount: 2 })
    for (const id of ['n1', 'n2', 'n3']) await addServer(id)
    await untilEqual(() => describeChain('c0'), 'n1 n2 n3')
    await untilEqual(() => describeChain('c1'), 'n2 n3 n1')
    expect(JSON.parse(zk.text('/catenary/cluster') ?? '')).toMatchObject({
      chainCount: 2,
      replicationFactor: 3,
    })

    // A spare replaces a dead server.
    await addServer('n4')
    expireSessionOf('n1')
    await untilEqual(() => describeChain('c0'), 'n2 n3 n4')
    await untilEqual(() => describeChain('c1'), 'n2 n3 n4')
    await untilLogged('n1 has lost its session: dropped from c0; n2 -> n3 remain')
    await untilLogged('n4 got the handoff and now serves c0')

    // Another spare replaces a drained server.
    const operator = coordinator({ servers: zk.address })
    await addServer('n5')
    await operator.create('/catenary/drain/n2', null)
    await untilEqual(() => describeChain('c0'), 'n3 n4 n5')
    await untilEqual(() => describeChain('c1'), 'n3 n4 n5')
    await operator.close()
    expect(manager.status()).toMatchObject({ leads: true, waiting: [] })
    // Each chain was created, and has had two replacements of several steps each.
    expect(manager.status().changes).toBeGreaterThan(10)
  })

  test('resizes the chain when an operator changes the number of members', async () => {
    addManager('m1')
    for (const id of ['n1', 'n2', 'n3', 'n4', 'n5']) await addServer(id)
    await untilEqual(chainLength, 3)

    const operator = coordinator({ servers: zk.address })
    await changeClusterOptions(operator, () => ({ replicationFactor: 5 }))
    await untilEqual(chainLength, 5)
    await untilEqual(isChainStable, true)

    // The number for one chain overrides the cluster's replication factor.
    await changeClusterOptions(operator, () => ({
      replicationFactor: 4,
      chainReplicas: { [asChainId('c0')]: 2 },
    }))
    await untilEqual(() => isChainStable() && chainLength() === 2, true)
    // The revision counts the two changes.
    expect(JSON.parse(zk.text('/catenary/cluster') ?? '')).toMatchObject({
      revision: 2,
      chainReplicas: { c0: 2 },
    })
    await operator.close()
  })

  test('ServingNeverEmpty: waits for the last members, and restores the chain from them', async () => {
    const manager = addManager('m1')
    for (const id of ['n1', 'n2', 'n3']) await addServer(id)
    await untilEqual(() => describeChain(), 'n1 n2 n3')
    await untilEqual(() => servers.every(({ holds }) => holds['c0']), true)
    for (const { client } of servers) zk.expire(client.session.sessionId)
    await untilEqual(() => manager.status().waiting.map(({ chain: id }) => id), ['c0'])
    expect(chainLength(), 'the chain keeps its last members').toBe(3)

    // The first member returns with an empty disk, and the two others with their data.
    const [wiped = '', second = '', third = ''] = describeChain().split(' ')
    await addServer(wiped)
    await expect
      .poll(() => manager.status().waiting[0]?.reason)
      .toContain(`${wiped} is back, but without the data`)
    await addServer(second, servers.find(({ id }) => id === second)?.holds)
    await expect.poll(() => manager.status().waiting[0]?.reason).toContain(`it waits for ${third}`)
    await addServer(third, servers.find(({ id }) => id === third)?.holds)
    // The wiped server must copy the data, so it joins last.
    await untilEqual(() => describeChain(), `${second} ${third} ${wiped}`)
  })

  test('goes on after an outage of the coordinator, and after the loss of its own session', async () => {
    const manager = addManager('m1')
    for (const id of ['n1', 'n2', 'n3']) await addServer(id)
    await untilEqual(() => describeChain(), 'n1 n2 n3')
    await zk.stop()
    await untilEqual(() => manager.status().leads, false)
    expireSessionOf('n2')
    await zk.start()
    await untilEqual(() => describeChain(), 'n1 n3')

    // The manager owns the only znode of the election. It loses that session, and is elected a second time.
    const [, electionZnode] =
      [...zk.tree.nodes].find(([path]) => path.startsWith('/catenary/manager/')) ?? expect.unreachable()
    zk.expire(electionZnode.ephemeralOwner)
    await untilEqual(() => logLines.filter((line) => line.startsWith('elected')).length, 2)
    await addServer('n9')
    await untilEqual(() => describeChain(), 'n1 n3 n9')
  })

  test('refuses a reset while a member is alive, and carries it out exactly once if all are gone', async () => {
    addManager('m1')
    for (const id of ['n1', 'n2', 'n3']) await addServer(id)
    await untilEqual(() => describeChain(), 'n1 n2 n3')
    const operator = coordinator({ servers: zk.address })
    // This znode orders a reset to n1. The manager deletes it, whether it obeys or refuses.
    await operator.create('/catenary/chains/c0/reset', JSON.stringify({ server: 'n1' }))
    await untilEqual(() => zk.tree.nodes.has('/catenary/chains/c0/reset'), false)
    await untilLogged('refused: reset of c0: member n1 is alive; stop or drain it instead')

    for (const { client } of servers) zk.expire(client.session.sessionId)
    await addServer('n7')
    await operator.create('/catenary/chains/c0/reset', JSON.stringify({ server: 'n7' }))
    await untilEqual(() => describeChain(), 'n7')
    await untilEqual(() => zk.tree.nodes.has('/catenary/chains/c0/reset'), false)
    await untilEqual(() => logLines.filter((line) => line.startsWith('OPERATOR RESET')).length, 1)
    await operator.close()
  })
})

describe('several managers', () => {
  test('only one manager leads, and its successor repeats none of its steps', async () => {
    const first = addManager('m1')
    await untilEqual(() => first.status().leads, true)
    const second = addManager('m2')
    const third = addManager('m3')
    for (const id of ['n1', 'n2', 'n3', 'n4']) await addServer(id)
    await untilEqual(() => describeChain(), 'n1 n2 n3')
    expect(second.status().leads).toBe(false)
    expect(third.status().leads).toBe(false)

    await first.stop()
    await untilEqual(() => [second, third].filter((m) => m.status().leads).length, 1)
    expireSessionOf('n1')
    await untilEqual(() => describeChain(), 'n2 n3 n4')

    const epochCount = parseChainConfigJson(zk.text('/catenary/chains/c0') ?? '')?.epoch
    // Exactly one manager wrote each epoch, so their counts of changes add up to the number of epochs. Poll,
    // because a manager updates its count shortly after its write is applied.
    await untilEqual(() => [first, second, third].reduce((sum, m) => sum + m.status().changes, 0), epochCount)
    const { clusterId } = JSON.parse(zk.text('/catenary/cluster') ?? '')
    expect(clusterId).toEqual(expect.any(String))
    for (const manager of [second, third]) expect(manager.status().cluster?.clusterId).toBe(clusterId)
  })
})
