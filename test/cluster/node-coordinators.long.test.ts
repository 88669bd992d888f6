/** Tests how a node replaces its damaged coordinator, and how the number of coordinators changes. */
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

/** Starts the nodes a, b, c and so on, which get the names n1, n2, n3. */
async function startNodes(count: number): Promise<Record<string, Run>> {
  const runs: Record<string, Run> = { a: await found('a') }
  for (const name of [...'bcde'].slice(0, count - 1)) {
    runs[name] = node(name, { join: await tokenOf('a') })
    await runs[name].says('is ready')
  }
  await runs['a']?.says(REDUNDANT)
  return runs
}

/** Returns what `rolesAt` lists for these coordinators. "participant" is ZooKeeper's word for a voter. */
const voters = (...numbers: number[]) => numbers.map((number) => `${number} participant`)
const untilVoters = (through: string, ...numbers: number[]) =>
  expect.poll(async () => (await rolesAt(through))?.sort(), { timeout: 120_000 }).toEqual(voters(...numbers))
/** Returns the random id that a directory got when it was created. */
const readDataId = (path: string) => JSON.parse(readFileSync(join(path, 'identity.json'), 'utf8')).dataId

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
  await untilVoters(name, 1, 2, 3)
  await untilHealthy(name)
  expect(directory(name).state.number).toEqual(state.number)
  expect(readDataId(serverPath)).toEqual(before.server)
  return before.coordinator
}

test('a node replaces a coordinator whose directory is damaged, emptied or deleted', async () => {
  const runs = await startNodes(3)
  const client = await clientOf(['a', 'b', 'c'])
  await client.put('key', 'value')
  const damageWhileStopped = (name: string, damage: (name: string) => void) =>
    expectReplacement(name, async () => {
      await runs[name]?.end('SIGTERM')
      damage(name)
      runs[name] = node(name)
      return runs[name]
    })

  const formerIdOfA = await expectReplacement('a', async () => {
    flipBitInLog('a')
    return runs['a']
  })
  expect(dataIdsSetAside('a')).toEqual([formerIdOfA])

  const formerIdOfB = await damageWhileStopped('b', flipBitInLog)
  expect(dataIdsSetAside('b')).toEqual([formerIdOfB])

  await damageWhileStopped('c', emptyCoordinatorDirectory)
  await damageWhileStopped('a', deleteCoordinatorDirectory)

  // All three coordinators are new by now. The cluster can restart only if they have copied the tree.
  await Promise.all(Object.values(runs).map((run) => run.end('SIGKILL')))
  await Promise.all(['a', 'b', 'c'].map((name) => node(name).says(REDUNDANT)))
  expect((await (await clientOf(['b'])).get('key'))?.text()).toBe('value')
})

test('a damaged coordinator keeps working while the others have no majority, and health names it', async () => {
  const runs = await startNodes(3)
  await runs['c']?.end('SIGKILL')
  const before = readDataId(directory('a').coordinatorPath)
  flipBitInLog('a')
  await expect.poll(() => healthAt('b')).toContain('! coordinator n1 has damaged files')
  await expect.poll(() => fetchSyncedz('a')).toContain('its coordinator: log segment')
  // A change of a setting still succeeds, and that needs the vote of the damaged coordinator.
  expect(await command('settings --silence-timeout 2000', ['a'])).toMatchObject({ status: 0 })
  expect(readDataId(directory('a').coordinatorPath)).toBe(before)

  // When n3 is back, the others have a majority, and n1 replaces its coordinator.
  node('c')
  await expect.poll(() => readDataId(directory('a').coordinatorPath)).not.toBe(before)
  await untilHealthy('a')
})

test('a node gets its coordinator back when an interrupted removal is undone', async () => {
  const runs = await startNodes(3)

  // Take the first two steps of `node remove n3`, as if the command were interrupted after them.
  await withTemporarySession(sessionAt('a'), async (client) => {
    await submitDrainOrder(client, 'n3', 'at-once')
    await client.reconfig({ leaving: '3' })
  })
  await runs['c']?.says('was removed from the ensemble')
  await expect
    .poll(() => healthAt('a'))
    .toContain('! n3 runs no coordinator: it starts one unless it is drained')
  await untilVoters('a', 1, 2)

  // Cancelling the drain brings the coordinator back.
  expect(await command('chain add n3', ['a'])).toMatchObject({ status: 0 })
  await untilVoters('a', 1, 2, 3)
  await untilHealthy('a')
})

test('five voters survive the loss of any two nodes, and scale down to three and back', async () => {
  const runs = await startNodes(5)
  const names = Object.keys(runs)
  // An even number of voters is a usage error, which has status 2.
  expect(await command('scale --coordinators 4', names)).toMatchObject({ status: 2 })
  expect(await command('scale --coordinators 5 --wait', names)).toMatchObject({ status: 0 })
  await runs['a']?.says('Any two nodes may fail')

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

  // When the ensemble shrinks, the coordinator of a node that is down leaves first.
  await runs['b']?.end('SIGKILL')
  await expect.poll(() => healthAt('a')).toContain('n2 at 127.0.0.1 is down')
  expect(await command('scale --coordinators 3 --wait', ['a'])).toMatchObject({ status: 0 })
  await untilVoters('a', 1, 3, 4)
  await node('b').says('was removed from the ensemble')
  expect(await command('scale --coordinators 5 --wait', ['a'])).toMatchObject({ status: 0 })
  await untilHealthy('b')
})
