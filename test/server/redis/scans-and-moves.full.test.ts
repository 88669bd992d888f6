/**
 * Tests commands that cover all keys, such as SCAN, while slots move. The server n1 is in the chain c0, n2 is
 * in both chains, and n3 is in none. At the cluster ports, n1 is the master of c0, and n2 is that of c1.
 */
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { MovingCluster, wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, type RedisWire } from '../../support/redis-wire.ts'

const sortedKeys = (count: number) => Array.from({ length: count }, (_, i) => `key:${i}`).sort()
const KEYS = sortedKeys(200)
/** Ends a scan that would never finish. */
const PAGES_MAX = 100
const SERVERS = ['n1', 'n2', 'n3']

let cluster: MovingCluster

beforeEach(async () => {
  cluster = await MovingCluster.start([
    [['n1', 'n2'], [[0, 8191]]],
    [['n2'], [[8192, 16_383]]],
  ])
  await setKeys(KEYS)
})

afterEach(() => cluster.close())

async function setKeys(keys: readonly string[]): Promise<void> {
  const wire = await cluster.connect('n2')
  const bySlot = [...keys].sort((a, b) => slotOfKey(asKey(a)) - slotOfKey(asKey(b)))
  wire.send(Buffer.concat(bySlot.map((key) => encodeRequest(['SET', key, 'v']))))
  for (const _ of keys) expect(await wire.reply()).toBe('+OK\r\n')
}

/** Scans to the end, and calls `afterPage` after each page but the last. */
async function scan(wire: RedisWire, afterPage: (page: number) => unknown = () => {}): Promise<string[]> {
  const found: string[] = []
  let cursor = '0'
  for (let page = 0; page < PAGES_MAX; page++) {
    const [next = '', ...keys] = wordsOf(await wire.ask('SCAN', cursor, 'COUNT', '30'))
    if (next.startsWith('-')) throw new Error(next)
    found.push(...keys)
    if (next === '0') return found
    cursor = next
    await afterPage(page)
  }
  return expect.unreachable(`the scan has not ended after ${PAGES_MAX} pages`)
}

async function expectAllKeys(wire: RedisWire): Promise<void> {
  expect(await wire.ask('DBSIZE')).toBe(`:${KEYS.length}\r\n`)
  for (const section of [[], ['keyspace']]) {
    // A plain INFO leaves the keys out if a busy machine takes too long to count them.
    await expect.poll(() => wire.ask('INFO', ...section)).toContain(`db0:keys=${KEYS.length},`)
  }
  expect(wordsOf(await wire.ask('KEYS', '*'))).toEqual(KEYS)
  expect(await scan(wire)).toEqual(KEYS)
  expect(KEYS).toContain(wordsOf(await wire.ask('RANDOMKEY'))[0])
}

test('every proxy lists all keys after a move, also to a new chain and from a removed one', async () => {
  const wires = await Promise.all(SERVERS.map((id) => cluster.connect(id)))
  await cluster.move('c1', 'c0', [[8192, 12_000]])
  for (const wire of wires) await expectAllKeys(wire)
  cluster.addChain('c2', ['n1'])
  await cluster.move('c1', 'c2', [[12_001, 16_383]])
  cluster.removeChain('c1')
  for (const wire of wires) await expectAllKeys(wire)
  expect(await wires[2]?.ask('FLUSHALL')).toBe('+OK\r\n')
  for (const wire of wires) expect(await wire.ask('DBSIZE')).toBe(':0\r\n')
})

test('a proxy that does not hear of a move from the coordinators lists all keys', async () => {
  cluster.uninformed.add('n3')
  await cluster.move('c1', 'c0', [[8192, 12_000]])
  await expectAllKeys(await cluster.connect('n3'))
})

test('a proxy does not count the old replica of a chain that it has left', async () => {
  cluster.dropMember('c0', 'n2')
  expect(await (await cluster.connect('n1')).ask('FLUSHALL')).toBe('+OK\r\n')
  expect(await (await cluster.connect('n2')).ask('DBSIZE')).toBe(':0\r\n')
})

test.each(SERVERS)('a cursor at the proxy of %s stays valid across moves in both directions', async (id) => {
  const move = vi.spyOn(cluster, 'move')
  const afterPage = async (page: number) => {
    if (page === 1) await cluster.move('c0', 'c1', [[0, 4000]])
    if (page === 4) await cluster.move('c1', 'c0', [[8192, 16_000]])
  }
  expect(await scan(await cluster.connect(id), afterPage)).toEqual(KEYS)
  expect(move).toHaveBeenCalledTimes(2)
})

test('the cursor of one proxy works at another one after a move', async () => {
  const [cursor = '', ...first] = wordsOf(
    await (await cluster.connect('n1')).ask('SCAN', '0', 'COUNT', '150'),
  )
  await cluster.move('c1', 'c0', [[8192, 16_000]])
  const [end, ...rest] = wordsOf(await (await cluster.connect('n3')).ask('SCAN', cursor, 'COUNT', '150'))
  expect(end).toBe('0')
  expect([...first, ...rest]).toEqual(KEYS)
})

test.each(['FLUSHALL', 'FLUSHDB'])('%s deletes the keys that move while it runs', async (command) => {
  await setKeys(sortedKeys(1200))
  const move = vi.spyOn(cluster, 'move')
  const { store } = cluster.node('n2').listeners.proxy
  const write = store.write.bind(store)
  // Delay the command's first deletion until the slots of c1 have moved to c0.
  store.write = (...args) => {
    store.write = write
    void cluster.move('c1', 'c0', [[8192, 16_000]]).then(() => write(...args))
  }
  const wire = await cluster.connect('n2')
  expect(await wire.ask(command)).toBe('+OK\r\n')
  expect(move).toHaveBeenCalledOnce()
  expect(await wire.ask('KEYS', '*')).toBe('*0\r\n')
})

test('each master counts its own keys at once after a move', async () => {
  const [atN1, atN2] = [await cluster.connect('n1', 'cluster'), await cluster.connect('n2', 'cluster')]
  await cluster.move('c1', 'c0', [[8192, 12_000]])
  const left = KEYS.filter((key) => slotOfKey(asKey(key)) > 12_000).length
  expect(await atN2.ask('DBSIZE')).toEqual(`:${left}\r\n`)
  expect(await atN1.ask('DBSIZE')).toEqual(`:${KEYS.length - left}\r\n`)
  expect(await atN2.ask('INFO', 'keyspace')).toContain(`db0:keys=${left},`)
  const moved = KEYS.find((key) => slotOfKey(asKey(key)) >= 8192 && slotOfKey(asKey(key)) <= 12_000) ?? ''
  const slot = String(slotOfKey(asKey(moved)))
  expect(wordsOf(await atN1.ask('CLUSTER', 'GETKEYSINSLOT', slot, '9'))).toEqual([moved])
  expect(await atN2.ask('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(':0\r\n')
})

test('the scan of a master survives a move within its server', async () => {
  const atN2 = await cluster.connect('n2', 'cluster')
  const keysOfC1 = KEYS.filter((key) => slotOfKey(asKey(key)) >= 8192)
  const moveWithinN2 = async (page: number) => {
    if (page === 0) await cluster.move('c1', 'c0', [[8192, 12_000]])
  }
  expect(await scan(atN2, moveWithinN2)).toEqual(keysOfC1)
})

test('the scan of a master fails if slots leave its server', async () => {
  const atN1 = await cluster.connect('n1', 'cluster')
  const moveAwayFromN1 = async (page: number) => {
    if (page === 0) await cluster.move('c0', 'c1', [[0, 4000]])
  }
  await expect(scan(atN1, moveAwayFromN1)).rejects.toThrow(
    new Error('-ERR some slots have left this server during the scan; begin it again'),
  )
})

test('RANDOMKEY tells its client to try again if slots leave the master while it runs', async () => {
  const { store } = cluster.node('n1').listeners.cluster
  const read = store.read.bind(store)
  // Delay the command's first read until some slots of c0 have moved to c1, which n1 is not in.
  store.read = (...args) => {
    store.read = read
    void cluster.move('c0', 'c1', [[0, 4000]]).then(() => read(...args))
  }
  const wire = await cluster.connect('n1', 'cluster')
  expect(await wire.ask('RANDOMKEY')).toBe('-TRYAGAIN some slots have just left this server\r\n')
  expect(KEYS).toContain(wordsOf(await wire.ask('RANDOMKEY'))[0])
})

test('a cursor of another shard is refused, and works once the server is the master of that chain', async () => {
  const [atN1, atN2] = [await cluster.connect('n1', 'cluster'), await cluster.connect('n2', 'cluster')]
  const [cursor = '', ...found] = wordsOf(await atN1.ask('SCAN', '0'))
  expect(await atN2.ask('SCAN', cursor)).toMatch(/^-ERR invalid cursor: it belongs to another shard/)
  cluster.dropMember('c0', 'n1')
  const [, ...rest] = wordsOf(await atN2.ask('SCAN', cursor, 'COUNT', '500'))
  expect([...found, ...rest]).toEqual(KEYS.filter((key) => slotOfKey(asKey(key)) < 8192))
})

test('INFO keyspace shows each database of a proxy', async () => {
  const wire = await cluster.connect('n3')
  // The last two keys only look like keys of other databases.
  for (const key of ['redis-db-2/a', 'redis-db-11/a', 'redis-db-2/\xff\xff', 'redis-db-16/a', 'redis-db-:'])
    await wire.ask('SET', key, 'v')
  const counts = (await wire.ask('INFO', 'keyspace')).match(/db\d+:keys=\d+/g)
  expect(counts).toEqual([`db0:keys=${KEYS.length + 2}`, 'db2:keys=2', 'db11:keys=1'])
  expect(wordsOf(await wire.ask('KEYS', 'r*'))).toEqual(['redis-db-16/a', 'redis-db-:'])
})

test('KEYS ends when its client no longer waits for the answer', async () => {
  // With this many keys, a KEYS that ran to its end would need more than one read.
  await setKeys(sortedKeys(2200))
  const listener = cluster.node('n2').listeners.cluster
  const wire = await cluster.connect('n2', 'cluster')
  await wire.ask('PING')
  const [session] = listener.sessions
  const command = listener.commands.get('keys')
  if (session === undefined || command?.serve === undefined) throw new Error('KEYS is not served')
  const read = vi.spyOn(listener.store, 'read')
  const answered = command.serve(session, RespRequestArguments.of(['KEYS', '*']), listener.reply, true)
  session.kill()
  await answered
  expect(read).toHaveBeenCalledTimes(1)
})

test('a page skips a bounded number of the keys that a move has copied, and the scan continues after them', async () => {
  const wire = await cluster.connect('n2')
  // The keys with the tag `a` will be copied to c0, where they sort before its own key `{b}`.
  const movingSlot = slotOfKey(asKey('{a}'))
  const copied = Array.from({ length: 2500 }, (_, i) => [`{a}${i}`, 'v'])
  for (let i = 0; i < copied.length; i += 500) await wire.ask('MSET', ...copied.slice(i, i + 500).flat())
  await wire.ask('SET', '{b}', 'v')
  const { server } = cluster.node('n1')
  const pageAfter = (after: string) =>
    new Promise((resolve) =>
      server.local.read(
        asChainId('c0'),
        { type: 'scan', prefix: asKey('{'), after: asKey(after), limit: 1 },
        resolve,
      ),
    )
  const whenCopied = vi.fn(async () => {
    expect(await pageAfter('{')).toMatchObject({
      keys: [],
      more: true,
      skippedTo: expect.stringContaining('{a}'),
    })
    const [, ...found] = wordsOf(
      await (await cluster.connect('n1', 'cluster')).ask('SCAN', '0', 'COUNT', '200'),
    )
    expect(found.at(-1)).toBe('{b}')
  })
  await cluster.move('c1', 'c0', [[movingSlot, movingSlot]], whenCopied)
  expect(whenCopied).toHaveBeenCalledOnce()
})
