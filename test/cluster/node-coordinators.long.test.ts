/**
 * Tests how a node replaces its damaged coordinator, and how the number of coordinators changes.
 *
 * A node says `REDUNDANT` when the cluster can survive the loss of any one node.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { submitDrainOrder } from '../../server/node/cluster/manager-orders.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { healthAt, untilHealthy } from '../support/node-checks.ts'
import {
  clientOf,
  command,
  directory,
  found,
  node,
  REDUNDANT,
  type Run,
  rolesAt,
  sessionAt,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

/** The directories of the nodes n1, n2 and so on. The cluster numbers its nodes in the order of joining. */
const [N1, N2, N3, N4, N5] = ['a', 'b', 'c', 'd', 'e']
const NODES = [N1, N2, N3, N4, N5]

/** Returns the number by which the ensemble knows a node's coordinator. */
const numberOf = (name: string) => NODES.indexOf(name) + 1

/** Starts the first `count` nodes, one after another. Returns the process of each. */
async function startNodes(count: number): Promise<Record<string, Run>> {
  const runs: Record<string, Run> = { [N1]: await found(N1) }
  for (const name of NODES.slice(1, count)) {
    runs[name] = node(name, { join: await tokenOf(N1) })
    await runs[name].says('is ready')
  }
  await runs[N1]?.says(REDUNDANT)
  return runs
}

/** Waits until exactly these nodes have a coordinator, and all of them vote. */
async function untilVotersAre(names: readonly string[], { through }: { through: string }): Promise<void> {
  // "participant" is ZooKeeper's word for a voter.
  const expected = names.map((name) => `${numberOf(name)} participant`)
  await expect.poll(async () => (await rolesAt(through))?.sort(), { timeout: 120_000 }).toEqual(expected)
}

/** Returns the random id that a directory got when it was created. */
const readDataId = (path: string) => JSON.parse(readFileSync(join(path, 'identity.json'), 'utf8')).dataId

/** Returns "ok\n" if the node and its coordinator have caught up, or else the reason or the error. */
function fetchSyncedz(name: string): Promise<string> {
  const { host, ports } = directory(name).state
  return fetch(`http://${host}:${ports['http-port']}/syncedz`).then((response) => response.text(), String)
}

/** Flips a bit near the start of the coordinator's oldest log segment, in place. */
function flipBitInLog(name: string): void {
  const folder = join(directory(name).coordinatorPath, 'wal')
  const file = join(folder, readdirSync(folder).sort()[0] ?? '')
  // The exact byte does not matter. It lies after the segment's header, and long before the log's end.
  const offset = 299
  const start = readFileSync(file).subarray(0, offset + 1)
  start.writeUInt8(start.readUInt8(offset) ^ 1, offset)
  writeFileSync(file, start, { flag: 'r+' })
}

function deleteCoordinatorDirectory(name: string): void {
  rmSync(directory(name).coordinatorPath, { recursive: true })
}

function emptyCoordinatorDirectory(name: string): void {
  deleteCoordinatorDirectory(name)
  mkdirSync(directory(name).coordinatorPath)
}

/** Returns the data ids of the damaged directories that a node has moved into its folder `aside`. */
function dataIdsSetAside(name: string): string[] {
  const folder = join(directory(name).path, 'aside')
  return readdirSync(folder).map((entry) => readDataId(join(folder, entry)))
}

/**
 * Checks that a node replaces only its coordinator. Returns the data id of the former coordinator.
 * @param damage - damages the coordinator, and returns the node's running process.
 */
async function expectReplacement(name: string, damage: () => Promise<Run | undefined>): Promise<string> {
  const { coordinatorPath, serverPath, state } = directory(name)
  const before = { coordinator: readDataId(coordinatorPath), server: readDataId(serverPath) }

  const run = await damage()

  await run?.says('This node replaces its coordinator')
  await expect.poll(() => readDataId(coordinatorPath)).not.toBe(before.coordinator)
  await expect.poll(() => fetchSyncedz(name)).toBe('ok\n')
  await untilVotersAre([N1, N2, N3], { through: name })
  await untilHealthy(name)
  expect(directory(name).state.number).toEqual(state.number)
  expect(readDataId(serverPath)).toEqual(before.server)
  return before.coordinator
}

test('a node replaces a coordinator whose directory is damaged, emptied or deleted', async () => {
  const runs = await startNodes(3)
  const client = await clientOf([N1, N2, N3])
  await client.put('key', 'value')
  const damageWhileStopped = (name: string, damage: (name: string) => void) =>
    expectReplacement(name, async () => {
      await runs[name]?.end('SIGTERM')
      damage(name)
      runs[name] = node(name)
      return runs[name]
    })

  // The log of n1 is damaged while its node runs. All later damage is done to stopped nodes.
  const formerIdOfN1 = await expectReplacement(N1, async () => {
    flipBitInLog(N1)
    return runs[N1]
  })
  expect(dataIdsSetAside(N1)).toEqual([formerIdOfN1])

  const formerIdOfN2 = await damageWhileStopped(N2, flipBitInLog)
  expect(dataIdsSetAside(N2)).toEqual([formerIdOfN2])

  await damageWhileStopped(N3, emptyCoordinatorDirectory)
  await damageWhileStopped(N1, deleteCoordinatorDirectory)

  // All three coordinators are new by now. The cluster can restart only if they have copied the tree.
  await Promise.all(Object.values(runs).map((run) => run.end('SIGKILL')))
  await Promise.all([N1, N2, N3].map((name) => node(name).says(REDUNDANT)))
  expect((await (await clientOf([N2])).get('key'))?.text()).toBe('value')
})

test('a damaged coordinator keeps working while the others lack a majority, and is reported', async () => {
  const runs = await startNodes(3)

  // While n3 is down, n2 alone is not a majority. So n1 must keep its damaged coordinator.
  await runs[N3]?.end('SIGKILL')
  const damagedId = readDataId(directory(N1).coordinatorPath)
  flipBitInLog(N1)
  await expect.poll(() => healthAt(N2)).toContain('! coordinator n1 has damaged files')
  await expect.poll(() => fetchSyncedz(N1)).toContain('its coordinator: log segment')
  // A change of a setting still succeeds, and that needs the vote of the damaged coordinator.
  expect(await command('settings --silence-timeout 2000', [N1])).toMatchObject({ status: 0 })
  expect(readDataId(directory(N1).coordinatorPath)).toBe(damagedId)

  // When n3 is back, the others have a majority, and n1 replaces its coordinator.
  node(N3)
  await expect.poll(() => readDataId(directory(N1).coordinatorPath)).not.toBe(damagedId)
  await untilHealthy(N1)
})

test('a node gets its coordinator back when an interrupted removal is undone', async () => {
  const runs = await startNodes(3)

  // Take the first two steps of `node remove n3`, as if the command were interrupted after them.
  await withTemporarySession(sessionAt(N1), async (client) => {
    await submitDrainOrder(client, 'n3', 'at-once')
    await client.reconfig({ leaving: `${numberOf(N3)}` })
  })
  await runs[N3]?.says('was removed from the ensemble')
  await expect
    .poll(() => healthAt(N1))
    .toContain('! n3 runs no coordinator: it starts one unless it is drained')
  await untilVotersAre([N1, N2], { through: N1 })

  // Cancelling the drain brings the coordinator back.
  expect(await command('chain add n3', [N1])).toMatchObject({ status: 0 })
  await untilVotersAre([N1, N2, N3], { through: N1 })
  await untilHealthy(N1)
})

test('five voters survive the loss of any two nodes, and scale down to three and back', async () => {
  const runs = await startNodes(5)
  const names = Object.keys(runs)
  // An even number of voters is a usage error, which has status 2.
  expect(await command('scale --coordinators 4', names)).toMatchObject({ status: 2 })
  expect(await command('scale --coordinators 5 --wait', names)).toMatchObject({ status: 0 })
  await runs[N1]?.says('Any two nodes may fail')

  // Kill each pair of nodes. The chain and the coordinators must both take writes meanwhile.
  const client = await clientOf(names)
  const keys: string[] = []
  const allPairs = names.flatMap((one, i) => names.slice(i + 1).map((other) => [one, other]))
  for (const pair of allPairs) {
    const others = names.filter((name) => !pair.includes(name))
    await client.put(`before ${pair}`, 'value')
    await Promise.all(pair.map((name) => runs[name]?.end('SIGKILL')))
    await client.put(`during ${pair}`, 'value')
    keys.push(`before ${pair}`, `during ${pair}`)
    expect(await client.getMany(keys)).not.toContain(null)
    await withTemporarySession(sessionAt(others[0] ?? ''), (session) =>
      session.create(`/${pair.join('')}`, null),
    )

    for (const name of pair) runs[name] = node(name)
    await expect.poll(() => Promise.all(names.map(fetchSyncedz))).toEqual(names.map(() => 'ok\n'))
  }

  // When the ensemble shrinks, the coordinator of a node that is down (n2) leaves first, and then
  // the newest one (n5).
  await runs[N2]?.end('SIGKILL')
  await expect.poll(() => healthAt(N1)).toContain('n2 at 127.0.0.1 is down')
  expect(await command('scale --coordinators 3 --wait', [N1])).toMatchObject({ status: 0 })
  await untilVotersAre([N1, N3, N4], { through: N1 })
  await node(N2).says('was removed from the ensemble')

  // The ensemble grows again.
  expect(await command('scale --coordinators 5 --wait', [N1])).toMatchObject({ status: 0 })
  await untilHealthy(N2)
})
