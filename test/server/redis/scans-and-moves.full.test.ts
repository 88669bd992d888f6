/**
 * Tests commands that cover all keys, such as SCAN, while slots move. The server n1 is in the chain c0, n2 is
 * in both chains, and n3 is in none. At the cluster ports, n1 is the master of c0, and n2 is that of c1.
 */
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { type SlotRange, slotOfKey } from '../../../protocol/slots.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { MovingCluster, wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, type RedisWire } from '../../support/redis-wire.ts'

const sortedKeys = (count: number) => Array.from({ length: count }, (_, i) => `key:${i}`).sort()
const KEYS = sortedKeys(200)
/** Ends a scan that would never finish. */
const PAGES_MAX = 100
const SERVERS = ['n1', 'n2', 'n3']

// The slots that the chains own at the start, and the parts of them that the tests move.
const C0_SLOTS: SlotRange = [0, 8191]
const C1_SLOTS: SlotRange = [8192, 16_383]
const HALF_OF_C0: SlotRange = [0, 4000]
const LOWER_HALF_OF_C1: SlotRange = [8192, 12_000]
const UPPER_HALF_OF_C1: SlotRange = [12_001, 16_383]
const MOST_OF_C1: SlotRange = [8192, 16_000]

/** Returns those of `KEYS` that have one of these slots. */
const keysIn = ([first, last]: SlotRange) =>
  KEYS.filter((key) => slotOfKey(asKey(key)) >= first && slotOfKey(asKey(key)) <= last)

let cluster: MovingCluster

beforeEach(async () => {
  cluster = await MovingCluster.start([
    [['n1', 'n2'], [C0_SLOTS]],
    [['n2'], [C1_SLOTS]],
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

/** Scans to the end, and calls `afterPage` after each page but the last. Pages count from 0. */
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
  await cluster.move('c1', 'c0', [LOWER_HALF_OF_C1])
  for (const wire of wires) await expectAllKeys(wire)
  cluster.addChain('c2', ['n1'])
  await cluster.move('c1', 'c2', [UPPER_HALF_OF_C1])
  cluster.removeChain('c1')
  for (const wire of wires) await expectAllKeys(wire)
  const atN3 = wires[SERVERS.indexOf('n3')]
  expect(await atN3?.ask('FLUSHALL')).toBe('+OK\r\n')
  for (const wire of wires) expect(await wire.ask('DBSIZE')).toBe(':0\r\n')
})

test('a proxy that does not hear of a move from the coordinators lists all keys', async () => {
  cluster.uninformed.add('n3')
  await cluster.move('c1', 'c0', [LOWER_HALF_OF_C1])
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
    if (page === 1) await cluster.move('c0', 'c1', [HALF_OF_C0])
    if (page === 4) await cluster.move('c1', 'c0', [MOST_OF_C1])
  }
  expect(await scan(await cluster.connect(id), afterPage)).toEqual(KEYS)
  expect(move).toHaveBeenCalledTimes(2)
})

test('the cursor of one proxy works at another one after a move', async () => {
  // Two pages of 150 cover the 200 keys.
  const [cursor = '', ...first] = wordsOf(
    await (await cluster.connect('n1')).ask('SCAN', '0', 'COUNT', '150'),
  )
  await cluster.move('c1', 'c0', [MOST_OF_C1])
  const [end, ...rest] = wordsOf(await (await cluster.connect('n3')).ask('SCAN', cursor, 'COUNT', '150'))
  expect(end).toBe('0')
  expect([...first, ...rest]).toEqual(KEYS)
})

test.each(['FLUSHALL', 'FLUSHDB'])('%s deletes the keys that move while it runs', async (command) => {
  // The command deletes 500 keys at a time, so it needs several writes.
  await setKeys(sortedKeys(1200))
  const move = vi.spyOn(cluster, 'move')
  const { store } = cluster.node('n2').listeners.proxy
  const wire = await cluster.connect('n2')
  await wire.ask('PING')
  const lane = store.openLane()
  const write = lane.write.bind(lane)
  vi.spyOn(store, 'openLane').mockReturnValueOnce(lane)
  // Delay the command's first deletion until the slots of c1 have moved to c0.
  vi.spyOn(lane, 'write').mockImplementationOnce((...args) => {
    void cluster.move('c1', 'c0', [MOST_OF_C1]).then(() => write(...args))
  })
  expect(await wire.ask(command)).toBe('+OK\r\n')
  expect(move).toHaveBeenCalledOnce()
  expect(await wire.ask('KEYS', '*')).toBe('*0\r\n')
})

test('each master counts its own keys at once after a move', async () => {
  const [atN1, atN2] = [await cluster.connect('n1', 'cluster'), await cluster.connect('n2', 'cluster')]
  await cluster.move('c1', 'c0', [LOWER_HALF_OF_C1])
  const leftInC1 = keysIn(UPPER_HALF_OF_C1).length
  expect(await atN2.ask('DBSIZE')).toEqual(`:${leftInC1}\r\n`)
  expect(await atN1.ask('DBSIZE')).toEqual(`:${KEYS.length - leftInC1}\r\n`)
  expect(await atN2.ask('INFO', 'keyspace')).toContain(`db0:keys=${leftInC1},`)
  // A moved key, which is alone in its slot, is listed by its new master, and not counted by the old one.
  const [moved = ''] = keysIn(LOWER_HALF_OF_C1)
  const slot = String(slotOfKey(asKey(moved)))
  expect(wordsOf(await atN1.ask('CLUSTER', 'GETKEYSINSLOT', slot, '9'))).toEqual([moved])
  expect(await atN2.ask('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(':0\r\n')
})

test('the scan of a master survives a move within its server', async () => {
  const atN2 = await cluster.connect('n2', 'cluster')
  const moveWithinN2 = async (page: number) => {
    if (page === 0) await cluster.move('c1', 'c0', [LOWER_HALF_OF_C1])
  }
  expect(await scan(atN2, moveWithinN2)).toEqual(keysIn(C1_SLOTS))
})

test('the scan of a master fails if slots leave its server', async () => {
  const atN1 = await cluster.connect('n1', 'cluster')
  const moveAwayFromN1 = async (page: number) => {
    if (page === 0) await cluster.move('c0', 'c1', [HALF_OF_C0])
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
    void cluster.move('c0', 'c1', [HALF_OF_C0]).then(() => read(...args))
  }
  const wire = await cluster.connect('n1', 'cluster')
  expect(await wire.ask('RANDOMKEY')).toBe('-TRYAGAIN some slots have just left this server\r\n')
  expect(KEYS).toContain(wordsOf(await wire.ask('RANDOMKEY'))[0])
})

test('a cursor of another shard is refused, and works once the server is its master', async () => {
  const [atN1, atN2] = [await cluster.connect('n1', 'cluster'), await cluster.connect('n2', 'cluster')]
  const [cursor = '', ...found] = wordsOf(await atN1.ask('SCAN', '0'))
  expect(await atN2.ask('SCAN', cursor)).toMatch(/^-ERR invalid cursor: it belongs to another shard/)
  cluster.dropMember('c0', 'n1') // n2 is now the master of c0, too
  const [, ...rest] = wordsOf(await atN2.ask('SCAN', cursor, 'COUNT', '500'))
  expect([...found, ...rest]).toEqual(keysIn(C0_SLOTS))
})

test('INFO keyspace shows each database of a proxy', async () => {
  const wire = await cluster.connect('n3')
  // Database 0 sees the keys of database N under the prefix `redis-db-N/`, where N is 1 to 15. So the last
  // two keys belong to database 0.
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
  const mayWait = true
  const answered = command.serve(session, RespRequestArguments.of(['KEYS', '*']), listener.reply, mayWait)
  session.kill()
  await answered
  expect(read).toHaveBeenCalledTimes(1)
})

test('a page skips only some of the keys that a move has copied, and the scan goes on', async () => {
  const wire = await cluster.connect('n2')
  // The keys with the tag `a` will be copied to c0, where they sort before its own key `{b}`.
  const movingSlot = slotOfKey(asKey('{a}'))
  // A page skips at most 2,048 keys.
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
  // This runs while c0 has the copies, but does not own them yet.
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
