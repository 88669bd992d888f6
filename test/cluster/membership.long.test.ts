/** Chains replace members that die or are drained, and recover when all their members have died. */
import { expect, test } from 'vitest'
import { type Client, StoreError } from '../../client/index.ts'
import {
  memberAt,
  membersOf,
  ms,
  STORY_TIMEOUT_MS,
  type TestCluster,
  until,
  untilDropped,
  withCluster,
} from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { DirectServer } from '../support/direct-server.ts'

const SESSION_TIMEOUT_MS = 4000
const KEY_COUNT = 10_000
const PUT_BATCH = 2000
const GET_BATCH = 500
const KEYS = Array.from({ length: KEY_COUNT }, (_, n) => `many/${n}`)
const valueOfKey = (key: string) => `${key} `.repeat(12)

async function putAllKeys(client: Client): Promise<void> {
  for (let from = 0; from < KEY_COUNT; from += PUT_BATCH) {
    await Promise.all(KEYS.slice(from, from + PUT_BATCH).map((key) => client.put(key, valueOfKey(key))))
  }
}

/** Reads all `KEY_COUNT` test keys directly from one server, and checks their values. */
async function expectAllKeysAt(testing: TestCluster, server: string): Promise<void> {
  const direct = await DirectServer.open(testing.cluster, server)
  for (let from = 0; from < KEY_COUNT; from += GET_BATCH) {
    const page = KEYS.slice(from, from + GET_BATCH)
    const read = await direct.get(page)
    if (!read.ok) throw new Error(`${server} does not answer: ${read.code}`)
    const mismatchedKeys = page.filter((key, i) => read.values[i]?.text !== valueOfKey(key))
    expect(mismatchedKeys, `not at ${server}`).toEqual([])
  }
  await direct.close()
}

test(
  'a spare replaces a dead member and then a drained one, and no operation fails',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ servers: 4, replication: 3, sessionTimeoutMs: SESSION_TIMEOUT_MS }, async (testing) => {
      const { cluster } = testing
      await putAllKeys(await testing.connect())
      const load = await ClusterLoad.start(testing)
      await load.progress()
      load.cut('undisturbed') // ends a period of measurement, and prints its stalls under this name

      // A member dies, and the spare replaces it.
      const victim = await memberAt(cluster, 'middle')
      const before = await membersOf(cluster)
      const spare = cluster.servers.find(({ name }) => !before.includes(name))?.name ?? ''
      const killedAt = performance.now()
      await cluster.process(victim).kill()
      await untilDropped(cluster, victim)
      await cluster.untilWhole()
      expect(await membersOf(cluster)).toContain(spare)
      await load.progress()
      load.cut(`${victim} died for good, ${spare} serves ${ms(performance.now() - killedAt)} later`)
      await expectAllKeysAt(testing, spare)

      // The head is drained, and the restarted server replaces it.
      const tree = testing.coordinator()
      cluster.process(victim).start() // it is now the spare
      const hasDrainFolder = async () => (await tree.exists('/catenary/drain')) !== null
      await until('the folder for drain orders exists', hasDrainFolder)
      const drained = await memberAt(cluster, 'head')
      const drainedAt = performance.now()
      await tree.create(`/catenary/drain/${drained}`, null)
      await untilDropped(cluster, drained)
      await cluster.untilWhole()
      expect(await membersOf(cluster)).not.toContain(drained)
      expect(await membersOf(cluster)).toContain(victim)
      await load.progress()
      load.cut(`${drained} drained in ${ms(performance.now() - drainedAt)}`)
      const managerLog = cluster.coordinators.map(({ output }) => output).join('\n')
      // Normally the chain manager asks a drained server to leave. On a very busy machine the server's
      // session may expire first, and then the manager's log has no such request.
      if (!managerLog.includes(`"msg":"${drained} has lost its session`)) {
        expect(managerLog).toContain(`"msg":"${drained} is being drained: asked to leave c0"`)
        expect(managerLog).toContain(`"msg":"${drained} has no lease any more: dropped from c0;`)
      }
      expect(cluster.process(drained).isRunning).toBe(true)
      await expectAllKeysAt(testing, victim)

      await load.verify()
      expect(load.errors).toEqual([])
    }),
)

const CHAINS = ['c0', 'c1', 'c2', 'c3']
/** Each account is a hash tag, so all its keys are in one chain. */
const ACCOUNTS = Array.from({ length: 40 }, (_, n) => `{account ${n}}`)

/** Checks that the heads are spread over the servers, and the tails too. Returns the head of each chain. */
async function checkRolesAreSpread({ cluster }: TestCluster) {
  const heads = await Promise.all(CHAINS.map(async (chain) => (await membersOf(cluster, chain))[0]))
  const tails = await Promise.all(CHAINS.map(async (chain) => (await membersOf(cluster, chain)).at(-1)))
  // Expect three different servers and not four, because the chains may be created before the fourth
  // server has registered.
  expect(new Set(heads).size, 'heads are spread').toBeGreaterThanOrEqual(3)
  expect(new Set(tails).size, 'tails are spread').toBeGreaterThanOrEqual(3)
  return heads
}

/** Puts 100 into key `a` of each account, and then moves 10 to key `b` in one transaction. */
async function checkTransfers(client: Client): Promise<void> {
  await Promise.all(ACCOUNTS.map((account) => client.put(`${account}.a`, '100')))
  const transfer = (account: string) =>
    client.transaction({
      compare: [{ key: `${account}.a`, ifValue: '100' }],
      read: [`${account}.a`, `${account}.b`],
      write: [
        { key: `${account}.a`, value: '90' },
        { key: `${account}.b`, value: '10' },
      ],
    })
  const outcomes = await Promise.all(ACCOUNTS.map(transfer))
  for (const { applied, reads } of outcomes) {
    expect(applied).toBe(true)
    expect(reads[0]?.text()).toBe('100')
    expect(reads[1]).toBeNull()
  }

  // A repeated transfer fails its comparison, and a transaction cannot span chains.
  expect((await transfer('{account 0}')).applied).toBe(false)
  await expect(
    client.transaction({ write: ACCOUNTS.map((key) => ({ key, value: '' })) }),
  ).rejects.toMatchObject({ code: 'CROSS_CHAIN' })
}

/** Checks that a scan and a multi-get over all chains show each transfer and each append once. */
async function checkAccounts(client: Client): Promise<void> {
  const found = new Map<string, string>()
  const order: string[] = []
  for await (const item of client.scan({ prefix: '{account ', pageSize: 7 })) {
    found.set(item.key, item.text())
    order.push(item.key)
  }
  const expected = ACCOUNTS.flatMap((account): [string, string][] => [
    [`${account}.a`, '90'],
    [`${account}.b`, '10'],
    [`${account}.log`, 'x'],
  ])
  expect(Object.fromEntries(found)).toEqual(Object.fromEntries(expected))
  expect(order).toEqual([...order].sort())
  const pairs = await client.getMany(ACCOUNTS.flatMap((account) => [`${account}.a`, `${account}.b`]))
  expect(pairs.reduce((sum, value) => sum + Number(value?.text()), 0)).toBe(100 * ACCOUNTS.length)
}

test(
  'transactions, appends and scans over four chains stay correct when a shared server dies',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(
      { servers: 4, replication: 3, chains: 4, sessionTimeoutMs: SESSION_TIMEOUT_MS },
      async (testing) => {
        const { cluster } = testing
        const client = await testing.connect()
        const [victim = ''] = await checkRolesAreSpread(testing)
        await checkTransfers(client)

        // The head of c0 dies while appends are under way. Each chain that had it as a member replaces it.
        const writing = ACCOUNTS.map((account) => client.append(`${account}.log`, 'x'))
        await cluster.process(victim).kill()
        await Promise.all(writing)
        for (const chain of CHAINS) await untilDropped(cluster, victim, chain)
        await cluster.untilWhole()
        for (const chain of CHAINS) expect(await membersOf(cluster, chain)).not.toContain(victim)

        await checkAccounts(client)

        cluster.process(victim).start()
        await until(`${victim} answers again`, async () => (await cluster.serverStatus(victim)) !== null)
        expect(await cluster.isWhole()).toBe(true)
      },
    ),
)

/** The code of a read at a chain that is down depends on how the client's last attempt has failed. */
const CHAIN_DOWN_ERROR = /^(TIMEOUT|NOT_SERVING|CONNECTION_LOST): /

/** Reads the key "kept". Returns the error, or null if the read succeeds. */
async function readError(client: Client): Promise<string | null> {
  try {
    await client.get('kept', { timeoutMs: 1500 })
    return null
  } catch (error) {
    if (!(error instanceof StoreError)) throw error
    return `${error.code}: ${error.message}`
  }
}

/** Returns the manager's explanation of what the chain is waiting for. */
async function managerWaitReasons({ cluster }: TestCluster): Promise<string> {
  const statuses = await Promise.all(cluster.coordinators.map(({ name }) => cluster.coordinatorStatus(name)))
  return JSON.stringify(
    statuses.map((status) => (status?.['manager'] as { waiting?: unknown } | null)?.waiting),
  )
}

test(
  'a chain that is down waits for its last member, or for an operator’s reset if that member was wiped',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ sessionTimeoutMs: SESSION_TIMEOUT_MS }, async (testing) => {
      const { cluster } = testing
      const client = await testing.connect()
      await client.put('kept', 'original')
      const resetTo = (server: string) =>
        testing.coordinator().create('/catenary/chains/c0/reset', JSON.stringify({ server }))

      // The members die one after another. The middle one is the last, and has one write more, which it takes
      // after a reset. The three names below keep their meaning, although the positions change.
      const [head = '', middle = '', tail = ''] = await membersOf(cluster)
      await cluster.process(head).kill()
      await untilDropped(cluster, head)
      await cluster.process(tail).kill()
      await untilDropped(cluster, tail)
      await resetTo(middle)
      await client.put('kept', 'written at the last member')
      await cluster.process(middle).kill()

      // Restart a server that left the chain earlier. It has less data than the chain's last surviving member
      // had, so the chain must stay down.
      cluster.process(head).start()
      await until('the manager says what it waits for', async () =>
        (await managerWaitReasons(testing)).includes(`waits for ${middle} to return with its data`),
      )
      const errorWhileDead = await readError(client)
      expect(errorWhileDead).toMatch(CHAIN_DOWN_ERROR)
      console.log(`the read error while the last member is dead: ${errorWhileDead}`)

      // The last member returns, and the chain has that write. The former head copies it.
      cluster.process(middle).start()
      await until('two members serve: the last member and the former head', () => cluster.isWhole(2))
      expect((await membersOf(cluster))[0]).toBe(middle)
      expect((await client.get('kept'))?.text()).toBe('written at the last member')

      // The same server is the last member again, and this time it loses its disk.
      await cluster.process(head).kill()
      await untilDropped(cluster, head)
      await resetTo(middle)
      const watch = client.watch('kept')
      await watch.ready()
      await client.put('kept', 'lost in the reset')
      expect((await watch.next()).value).toMatchObject({ key: 'kept' })
      await cluster.wipe(middle)
      cluster.process(middle).start()
      cluster.process(head).start()
      await until('the manager says what is wrong', async () =>
        (await managerWaitReasons(testing)).includes(`${middle} is back, but without the data`),
      )
      const errorAfterWipe = await readError(client)
      expect(errorAfterWipe).toMatch(CHAIN_DOWN_ERROR)
      console.log(`the read error after the last member was wiped: ${errorAfterWipe}`)

      // The operator resets the chain to a former member, because slightly old data is better than none.
      await until(`${head} has registered`, async () => (await cluster.serverStatus(head))?.admitted === true)
      await resetTo(head)
      await until('two members serve: the chosen server and the wiped one', () => cluster.isWhole(2))
      expect((await membersOf(cluster))[0]).toBe(head)
      // The reset has lost the last write, so a watch that has seen it cannot go on.
      expect((await client.get('kept'))?.text()).toBe('written at the last member')
      await expect(watch.next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
      cluster.process(tail).start()
      await cluster.untilWhole()
      expect((await client.put('kept', 'after the reset')).applied).toBe(true)
    }),
)
