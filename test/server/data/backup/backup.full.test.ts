/**
 * Tests backups and restores with single servers that need no coordinators: concurrent writes, failed
 * downloads, damaged files and rows, collections, and stale backups.
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, get } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { type Logger, pino } from 'pino'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { openBackup, readAndVerifyBackup } from '../../../../cli/backup/backup-file.ts'
import { resolveBackupPath } from '../../../../cli/backup/backup-writer.ts'
import { LegacyBackupItemConverter } from '../../../../cli/backup/legacy-item-converter.ts'
import { restoreKeys } from '../../../../cli/backup/restore-keys.ts'
import { takeBackup } from '../../../../cli/backup/take-backup.ts'
import { flipBitInStore } from '../../../../cli/demo/flip-bit.ts'
import { Client } from '../../../../client/client.ts'
import { connect } from '../../../../client/index.ts'
import type { ChainConfig } from '../../../../protocol/chain-config.ts'
import {
  collectionPartKeyPrefix,
  MEMBER_KEY_TYPE_TAGS,
  TRIM_RECORD_KEY_PREFIX,
  tombstoneKey,
} from '../../../../protocol/collections.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq, asServerId, type Seq } from '../../../../protocol/ids.ts'
import { SLOT_COUNT, slotOfKey, splitSlotsEvenly } from '../../../../protocol/slots.ts'
import { type HttpListener, openHttpListener } from '../../../../runtime/http/listener.ts'
import { backupRoute } from '../../../../server/data/backup/backup-route.ts'
import {
  BACKUP_BUSY_STATUS,
  BACKUP_FORMAT_VERSION,
  BACKUP_FORMAT_WITH_WARNINGS,
  BACKUP_MAGIC_BYTES,
  collectionMemberNameOfItem,
  decodeItemBlock,
  readBlocks,
} from '../../../../server/data/backup/format.ts'
import { itemsToBackUp } from '../../../../server/data/backup/items-to-back-up.ts'
import type { DataServer } from '../../../../server/data/data-server.ts'
import { openDataServer } from '../../../../server/data/process/open-data-server.ts'
import type { ClusterMetadata } from '../../../../server/node/cluster/cluster-metadata.ts'
import { openDataDirectory } from '../../../../storage/directory/data-directory.ts'
import { progressWithTie } from '../../../chain/scrubbed-chain.ts'
import { runProgram } from '../../../support/program-host.ts'
import { CRAQ } from '../../../support/protocols.ts'

const folder = mkdtempSync(join(tmpdir(), 'catenary-backup-'))
const SILENT: Logger = pino({ level: 'silent' })
/** Each chain of the shared server has this many accounts. An account's value is its balance and `FILLER`. */
const ACCOUNTS = 120
const OPENING_BALANCE = 100
/** The shared server has the accounts of two chains, an expiring key and a binary key. */
const KEY_COUNT = 2 * ACCOUNTS + 2
/** This makes the values large, so that a backup lasts long enough for transfers to happen meanwhile. */
const FILLER = 'x'.repeat(9000)
const LATER = new Date(Date.now() + 3_600_000)

interface RunningServer {
  readonly server: DataServer
  readonly http: HttpListener
  readonly client: Client
  readonly metadata: ClusterMetadata
  close(): Promise<void>
}

/**
 * Starts one server that is the only member of every chain, without coordinators. `name` is its directory.
 * A server that is not admitted gets no lease, no configurations and no client.
 */
async function startServer(
  name: string,
  clusterId: string,
  { chains = 2, logger = SILENT, isAdmitted = true, tableBytesMax = 2 ** 26 } = {},
): Promise<RunningServer> {
  const data = openDataDirectory({ path: join(folder, name), kind: 'server', id: 'n1' })
  const incarnation = data.nextIncarnation()
  const listen = { host: '127.0.0.1', port: 0 }
  const id = asServerId('n1')
  const server = await openDataServer({
    id,
    data,
    incarnation,
    clusterId,
    listen,
    logger,
    clusterName: 'catenary',
    fsync: 'never',
    transport: 'tcp',
    protocol: CRAQ,
    onReport: () => {},
    onStorageFailed: () => {},
    programRunner: runProgram,
    tableBytesMax,
  })
  const member = { server: id, incarnation, serving: true, leaving: false }
  const configs = splitSlotsEvenly(chains).map(
    (slots, i): ChainConfig => ({
      chain: asChainId(`c${i}`),
      epoch: asEpoch(1),
      members: [member],
      joining: null,
      slots: [slots],
    }),
  )
  const port = server.address?.port ?? 0
  const http = await openHttpListener({
    ...listen,
    status: () => server.status(),
    unhealthy: () => null,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: async () => '' },
    routes: { '/backup': backupRoute({ server, clusterId, logger }) },
  })
  const registration = {
    server: id,
    incarnation,
    host: '127.0.0.1',
    port,
    httpPort: http.port,
    redisPort: 0,
    zone: '',
    dataId: data.dataId,
    holds: {},
    draining: false,
  }
  server.learnServer(registration)
  server.view.learnServer(registration)
  if (isAdmitted) {
    server.renewLease(Number.MAX_SAFE_INTEGER)
    for (const config of configs) await server.learnConfig(config)
  }
  const client = isAdmitted ? await connect({ servers: [`127.0.0.1:${port}`] }) : null
  const metadata = {
    options: { clusterId },
    chains: configs.map((config) => ({ chain: config.chain, config, dataVersion: 0 })),
    servers: new Map([['n1', registration]]),
    drains: [],
    notes: [],
  } as unknown as ClusterMetadata
  const close = async () => {
    await client?.close()
    await http.close()
    await server.stop()
    data.close()
  }
  return {
    server,
    http,
    get client() {
      return client ?? expect.fail('the server is not admitted')
    },
    metadata,
    close,
  }
}

let shared: RunningServer
beforeAll(async () => {
  shared = await startServer('from', 'cluster-1')
  for (const tag of TAGS)
    for (let i = 0; i < ACCOUNTS; i++)
      await shared.client.put(account(tag, i), `${OPENING_BALANCE} ${FILLER}`)
  await shared.client.put('expires', 'later', { expiresAt: LATER })
  await shared.client.put(new Uint8Array([0, 255, 128]), new Uint8Array([0, 200, 10]))
})
afterAll(async () => {
  await shared.close()
  rmSync(folder, { recursive: true, force: true })
})

/** Returns a Redis hash tag that places a key on the first (0) or the second (1) of two chains. */
function hashTagOfChain(chainIndex: number): string {
  for (let n = 0; ; n++) {
    const tag = `t${n}`
    if (Math.floor(slotOfKey(asKey(tag)) / (SLOT_COUNT / 2)) === chainIndex) return tag
  }
}

const TAG_OF_C0 = hashTagOfChain(0)
const TAG_OF_C1 = hashTagOfChain(1)
const TAGS = [TAG_OF_C0, TAG_OF_C1]
const account = (tag: string, i: number) => `{${tag}}/${String(i).padStart(4, '0')}`
const balanceIn = (value: string | undefined) => Number(value?.split(' ')[0])

/**
 * Moves money between the accounts of one chain in transactions, until `stop`. `versions` gets the version of
 * each transfer.
 */
function startTransfers({ client }: RunningServer, tag: string) {
  let stopped = false
  const versions: number[] = []
  const run = async (worker: number) => {
    for (let n = worker; !stopped; n += 2) {
      // The prime factors scatter the transfers over the accounts.
      const payer = account(tag, (n * 37) % ACCOUNTS)
      const payee = account(tag, (n * 53 + 1) % ACCOUNTS)
      const [ofPayer, ofPayee] = await client.getMany([payer, payee])
      if (payer === payee) continue
      const amount = 1 + (n % 7)
      const outcome = await client.transaction({
        compare: [
          { key: payer, ifVersion: ofPayer?.version ?? 0 },
          { key: payee, ifVersion: ofPayee?.version ?? 0 },
        ],
        write: [
          { key: payer, value: `${balanceIn(ofPayer?.text()) - amount} ${FILLER}` },
          { key: payee, value: `${balanceIn(ofPayee?.text()) + amount} ${FILLER}` },
        ],
      })
      if (outcome.applied) versions.push(outcome.version)
    }
  }
  const workers = [run(0), run(1)]
  const stop = async () => {
    stopped = true
    await Promise.all(workers)
  }
  return { versions, stop }
}

/** Reads and verifies a backup file. Returns its items by key, and its summary. */
async function itemsOf(file: string) {
  const items = new Map<string, { text: string; expiresAtWallMs: number; version: number }>()
  const summary = await readAndVerifyBackup(await openBackup(file), {
    onBlock: async ({ type, payload }) => {
      if (type !== 'items') return
      for (const { key, value, expiresAtWallMs, version } of decodeItemBlock(payload))
        items.set(key, { text: Buffer.from(value).toString('latin1'), expiresAtWallMs, version })
    },
  })
  return { items, summary }
}

describe('a backup', () => {
  test('holds each chain at one seq despite concurrent writes, and can be restored into an empty cluster', async () => {
    const file = join(folder, 'whole.backup')
    const transfers = TAGS.map((tag) => startTransfers(shared, tag))
    await expect.poll(() => transfers.every(({ versions }) => versions.length > 0)).toBe(true)
    const taken = await takeBackup(file, async () => shared.metadata)
    const commits = shared.server.status().replicas.map(({ commit }) => commit)
    await Promise.all(transfers.map(({ stop }) => stop()))

    const { items, summary } = await itemsOf(file)
    expect(summary).toMatchObject({ end: taken.end, chains: taken.chains, bytes: taken.bytes })
    expect(items.size).toBe(KEY_COUNT)
    // `TAGS`, `transfers`, `commits` and `taken.chains` all list c0 first, and then c1.
    for (const [i, tag] of TAGS.entries()) {
      let sum = 0
      for (let n = 0; n < ACCOUNTS; n++) sum += balanceIn(items.get(account(tag, n))?.text)
      expect(sum, `money in ${tag}`).toBe(OPENING_BALANCE * ACCOUNTS)
      const backupSeq = taken.chains[i]?.seq ?? 0
      expect(commits[i], 'the chain was written during the backup').toBeGreaterThan(backupSeq)
      // The backup has the last transfer up to its seq, and no later one. That transfer may have a lower
      // seq, because a transfer whose comparison fails takes a seq but writes nothing.
      const versionsUpToSeq = transfers[i]?.versions.filter((version) => version <= backupSeq) ?? []
      const savedVersions = [...items]
        .filter(([key]) => key.startsWith(`{${tag}}`))
        .map(([, { version }]) => version)
      expect(Math.max(...savedVersions)).toBe(Math.max(...versionsUpToSeq))
    }

    const target = await startServer('to', 'cluster-2')
    try {
      expect(await restoreKeys(await openBackup(file), target.client, { outstandingMax: 64 })).toEqual({
        stored: items.size,
        expired: 0,
      })
      const restored = new Map<string, string>()
      for await (const item of target.client.scan({ prefix: '' }))
        restored.set(
          Buffer.from(item.keyBytes).toString('latin1'),
          Buffer.from(item.value).toString('latin1'),
        )
      expect(restored).toEqual(new Map([...items].map(([key, { text }]) => [key, text])))
      expect((await target.client.get('expires'))?.expiresAt).toEqual(LATER)
    } finally {
      await target.close()
    }
  })

  test.each([
    ['goes on', ['n1'], []],
    ['begins again', [], [expect.stringContaining('a scrub has found meanwhile')]],
  ])('%s if a scrub finds a difference, and then trusts %j', async (name, trusted, troubles) => {
    const { store } = shared.server.hosted(asChainId('c0')) ?? expect.fail()
    const found = { ...progressWithTie(asKey('')), copiesFrom: 1, trusted: trusted.map(asServerId) }
    // The scrub finds the difference just after the backup has begun.
    const progress = vi.spyOn(store, 'scrubProgress', 'get')
    const openSnapshot = store.openSnapshot.bind(store)
    const opening = vi.spyOn(store, 'openSnapshot').mockImplementationOnce(() => {
      progress.mockReturnValueOnce(undefined).mockReturnValue(found)
      return openSnapshot()
    })
    onTestFinished(() => {
      for (const spy of [progress, opening]) spy.mockRestore()
    })
    const onTrouble = vi.fn()
    await takeBackup(join(folder, name), async () => shared.metadata, { callbacks: { onTrouble } })
    expect(onTrouble.mock.calls.flat()).toEqual(troubles)
  })

  test('overwrites no file', async () => {
    const file = join(folder, 'there.backup')
    writeFileSync(file, 'mine')
    await expect(takeBackup(file, async () => shared.metadata)).rejects.toThrow(/exists: name another file/)
    expect(readFileSync(file, 'utf8')).toBe('mine')
  })

  test('leaves no partial file if it fails', async () => {
    const [chain] = shared.metadata.chains
    const withUnknownChain = { ...shared.metadata, chains: [{ ...chain, chain: 'c7' }] } as ClusterMetadata
    const before = readdirSync(folder)
    await expect(takeBackup(join(folder, 'failed'), async () => withUnknownChain)).rejects.toThrow(
      /no replica of the chain "c7"/,
    )
    expect(readdirSync(folder)).toEqual(before)
  })

  test('chooses a name if it is given a directory', () => {
    expect(resolveBackupPath(folder, new Date('2030-01-31T12:00:00.123Z'))).toBe(
      join(folder, 'catenary-20300131T120000Z.backup'),
    )
  })

  test('copies a chain again from another member if the download breaks off', async () => {
    const breakingProxy = createServer((request, response) => {
      get({ host: '127.0.0.1', port: shared.http.port, path: request.url ?? '' }, (whole) => {
        whole.once('data', (chunk) => response.write(chunk, () => response.destroy()))
      })
    })
    await new Promise<void>((resolve) => void breakingProxy.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => void breakingProxy.close())
    // The tail n2 is asked first. It is the proxy, which breaks off after the first chunk.
    const n1 = shared.metadata.servers.get('n1')
    const metadata = {
      ...shared.metadata,
      chains: shared.metadata.chains.map(({ chain, config, dataVersion }) => {
        const [member] = config?.members ?? []
        return { chain, dataVersion, config: { ...config, members: [member, { ...member, server: 'n2' }] } }
      }),
      servers: new Map([
        ['n1', n1],
        ['n2', { ...n1, httpPort: (breakingProxy.address() as AddressInfo).port }],
      ]),
    } as unknown as ClusterMetadata
    const file = join(folder, 'second-try.backup')
    const warnings: string[] = []
    const { end } = await takeBackup(file, async () => metadata, {
      callbacks: { onTrouble: (text) => warnings.push(text) },
    })
    expect(warnings).toEqual([expect.stringMatching(/^c0 from n2: /), expect.stringMatching(/^c1 from n2: /)])
    expect((await readAndVerifyBackup(await openBackup(file))).end).toEqual(end)
    expect(end.items).toBe(KEY_COUNT)
  })

  test('is refused if it is damaged, cut short or extended', async () => {
    const file = join(folder, 'intact.backup')
    await takeBackup(file, async () => shared.metadata)
    const intact = readFileSync(file)
    const bad = join(folder, 'bad.backup')
    const expectRefused = async (bytes: Buffer, what: string, reason: string) => {
      writeFileSync(bad, bytes)
      await expect(openBackup(bad).then(readAndVerifyBackup), what).rejects.toThrow(
        new RegExp(`bad\\.backup.*(${reason})`),
      )
    }
    const positionCount = 24 // spread evenly over the file
    for (let n = 0; n < positionCount; n++) {
      const at = Math.floor((intact.length * n) / positionCount)
      const flipped = Buffer.from(intact)
      flipped.writeUInt8(flipped.readUInt8(at) ^ 0x10, at)
      // A flipped bit in the length of a block can make the file look incomplete.
      await expectRefused(
        flipped,
        `a bit of byte ${at}`,
        at === 0 ? 'first bytes are wrong' : 'damaged|incomplete',
      )
      await expectRefused(intact.subarray(0, at), `cut at byte ${at}`, at === 0 ? 'empty' : 'incomplete')
    }
    const blocks = intact.subarray(BACKUP_MAGIC_BYTES.length)
    await expectRefused(Buffer.concat([intact, blocks]), 'all blocks twice', 'data after its end')
    await expectRefused(Buffer.concat([intact, Buffer.from('x')]), 'one byte more', 'incomplete')
  })

  test('is refused to an earlier build, which would misread it', async () => {
    // An earlier build names no format in its request.
    const response = await fetch(`http://127.0.0.1:${shared.http.port}/backup?chain=c0`)
    expect(response.status).toBe(400)
    expect(await response.text()).toContain(`of format ${BACKUP_FORMAT_VERSION}`)
  })

  test('is taken from a server without a lease only if the whole chain answers that server', async () => {
    const { server, http, metadata, close } = await startServer('without-lease', 'cluster-7')
    onTestFinished(close)
    server.renewLease(0) // the lease has expired
    const requestBackup = async () => {
      const query = `chain=c0&format=${BACKUP_FORMAT_VERSION}`
      const response = await fetch(`http://127.0.0.1:${http.port}/backup?${query}`)
      return { status: response.status, text: (await response.text()).slice(0, 80) }
    }
    // This server is the whole chain, so it can answer by itself.
    expect(await requestBackup()).toEqual({ status: 200, text: expect.stringContaining('"chain":"c0"') })
    // Add an unreachable member. It might continue the chain without this server, so the backup must be
    // refused.
    const config = metadata.chains[0]?.config
    const [member] = config?.members ?? []
    if (config == null || member === undefined) throw new Error('c0 has no members')
    const members = [member, { ...member, server: asServerId('n2') }]
    await server.learnConfig({ ...config, epoch: asEpoch(2), members })
    expect(await requestBackup()).toEqual({
      status: 503,
      text: expect.stringContaining('n1 cannot make sure that it has all writes'),
    })
  })
})

/** Maps each key type to the script code that reads a key's whole content. */
const READ_ALL: Readonly<Record<string, string>> = {
  list: "return redis.call('LRANGE', KEYS[1], 0, -1)",
  set: "local all = redis.call('SMEMBERS', KEYS[1]) table.sort(all) return all",
  zset: "return redis.call('ZRANGE', KEYS[1], 0, -1, 'WITHSCORES')",
}

/** Reads everything that a cluster holds, also the members of collections. */
async function contentsOf(client: Client): Promise<Map<string, unknown>> {
  const contents = new Map<string, unknown>()
  for await (const { key, keyBytes, type, value, expiresAt } of client.scan()) {
    const fields = new Map<string, string>()
    if (type === 'hash')
      for await (const field of client.hash(keyBytes).scan({ pageSize: 5000 }))
        fields.set(Buffer.from(field.fieldBytes).toString('latin1'), String(field.value))
    const readAll = READ_ALL[type]
    const plain =
      readAll === undefined
        ? Buffer.from(value).toString()
        : await client.script(readAll, { keys: [keyBytes] })
    contents.set(key, { type, value: type === 'hash' ? fields : plain, expiresAt })
  }
  return contents
}

/** Writes small and large collections of every type, with unusual names and values. */
async function writeCollections(client: Client): Promise<void> {
  const fillHash = async (key: string, count: number, value: string) => {
    for (let at = 0; at < count; at += 5000)
      await client
        .hash(key)
        .set(Array.from({ length: Math.min(5000, count - at) }, (_, i) => [`f${at + i}`, `${value}${i}`]))
  }

  await fillHash('large', 20_000, 'x')
  await fillHash('{tag}:a', 3, 'y')
  await client.hash('{tag}:b').set([[Buffer.from([0, 255]), 'binary']])
  for (const field of ['a', 'b', 'c'])
    await client.hash('large values').set(field, field.repeat(2 * 1024 * 1024))
  for (const key of ['\0 sorts before all fields', 'expires']) {
    await fillHash(key, 10, 'z')
    await client.expire(key, { at: LATER })
  }
  await client.put('plain', 'value')

  const scored = Array.from({ length: 3000 }, (_, i) => [`${i / 7}`, `m${i}`])
  await Client.commandsOn(client, 'z').write([['ZADD', ...scored.flat()]], {})
  await client.script("redis.call('ZADD', KEYS[1], '-inf', 'least')", { keys: ['z'] })
  await client.script("redis.call('SADD', KEYS[1], 'a', 'b', '')", { keys: ['s'] })
  await Client.commandsOn(client, 'l').write(
    [['LPUSH', ...Array.from({ length: 2500 }, (_, i) => `${i}`)]],
    {},
  )
  await client.script("redis.call('RPUSH', KEYS[1], '', 'a')", { keys: ['small list'] })
  await client.script("redis.call('RPUSH', KEYS[1], 'a', ARGV[1])", {
    keys: ['large item'],
    args: [FILLER],
  })
  await client.script("redis.call('ZADD', KEYS[1], 'inf', '', 0.1, 'a')", { keys: ['small zset'] })

  // Delete a large hash and create it again. Its old fields are removed in the background, so they are
  // still in the store when the backup begins.
  await fillHash('dead', 5000, 'old')
  await client.delete('dead')
  await fillHash('dead', 2, 'new')
}

test('collections are restored unchanged into a cluster with other data, other seqs and more chains', async () => {
  const source = await startServer('hashes', 'cluster-3')
  const target = await startServer('other', 'cluster-4', { chains: 5 })
  try {
    const { client } = source
    await writeCollections(client)

    // The restore must replace these keys of the target, and leave the key `other` alone.
    for (const key of ['large', 'plain', 'expires']) await target.client.hash(key).set('replaced', 'x')
    await target.client.put('{tag}:a', 'no hash', { expiresAt: LATER })
    await target.client.put('other', 'stays')

    const file = join(folder, 'hashes.backup')
    const taken = await takeBackup(file, async () => source.metadata)
    const expected = await contentsOf(client)
    expect(taken.chains.reduce((sum, { keys }) => sum + keys, 0)).toBe(expected.size)

    const restored = await restoreKeys(await openBackup(file), target.client, { outstandingMax: 64 })
    expect(restored).toEqual({ stored: expected.size, expired: 0 })
    const contents = await contentsOf(target.client)
    expect(contents.get('other')).toMatchObject({ value: 'stays' })
    contents.delete('other')
    expect(contents).toEqual(expected)
  } finally {
    await source.close()
    await target.close()
  }
})

test('a restore that overwrites keeps a live key whose copy has expired', async () => {
  const { client, metadata, close } = await startServer('renewed', 'cluster-6', { chains: 1 })
  try {
    await client.put('expiring', 'old', { expiresAt: LATER })
    await client.put('plain', 'old')
    const file = join(folder, 'renewed.backup')
    await takeBackup(file, async () => metadata)
    for (const key of ['expiring', 'plain']) await client.put(key, 'new')
    const backup = await openBackup(file)
    // The restore runs at the time at which the copy of `expiring` expires.
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Number(LATER))
    const restored = await restoreKeys(backup, client, { overwrite: true, outstandingMax: 64 }).finally(() =>
      clock.mockRestore(),
    )
    expect(restored).toEqual({ stored: 1, expired: 1 })
    expect((await client.get('expiring'))?.text()).toBe('new')
    expect((await client.get('plain'))?.text()).toBe('old')
  } finally {
    await close()
  }
})

test.each(['list', 'zset'] as const)(
  'a %s is saved without its trimmed members during an unfinished trim, and without later writes',
  async (type) => {
    const { client, server, close } = await startServer(`trimmed-${type}`, 'cluster-5', { chains: 1 })
    try {
      const commands = Client.commandsOn(client, 'k')
      // The collection gets 15,000 members in this order, a few of them large. The trim removes most.
      const trimmedCount = 11_000
      const names = Array.from({ length: 15_000 }, (_, i) =>
        i % 1000 === 0 ? `${i}${'x'.repeat(3000)}` : `${i}`,
      )
      const add = (some: string[]) =>
        commands.write(
          [
            type === 'list'
              ? ['RPUSH', ...some]
              : ['ZADD', ...some.flatMap((name) => [`${parseInt(name, 10)}`, name])], // score, member
          ],
          {},
        )
      for (let at = 0; at < names.length; at += 3000) await add(names.slice(at, at + 3000))

      const store = server.hosted(asChainId('c0'))?.store
      if (store === undefined) throw new Error('c0 is not hosted')
      const trimmed = commands.write(
        [
          type === 'list'
            ? ['LTRIM', `${trimmedCount}`, '-1']
            : ['ZREMRANGEBYRANK', '0', `${trimmedCount - 1}`],
        ],
        {},
      )
      // The store has a trim record while the members are removed in the background. That takes several
      // iterations, so this loop cannot miss the record.
      while (store.scan({ prefix: TRIM_RECORD_KEY_PREFIX, after: null, limit: 1 }).length === 0)
        await nextIteration()
      const snapshot = store.openSnapshot()
      if (snapshot === null) throw new Error('c0 has no snapshot')
      await trimmed

      const saved: string[] = []
      // Change the key between the blocks, while the snapshot is being read.
      const changes = [() => add(names.slice(0, 500)), () => client.delete('k'), () => store.flush()]
      for (const { bytes } of itemsToBackUp(snapshot, splitSlotsEvenly(1))) {
        for await (const { payload } of readBlocks(Readable.from([bytes])))
          for (const item of decodeItemBlock(payload)) {
            const name = collectionMemberNameOfItem(item)
            if (name !== null) saved.push(type === 'list' ? Buffer.from(item.value).toString() : name)
          }
        if (saved.length > 0) await changes.shift()?.()
      }
      expect(changes).toEqual([])
      snapshot.close()
      expect(saved).toEqual(names.slice(trimmedCount))
    } finally {
      await close()
    }
  },
)

test('an old backup restores a hash without the leftover fields of a deleted hash of the same key', () => {
  const key = asKey('h')
  const value = Buffer.from('v')
  const item = (itemKey: string) => ({
    key: asKey(itemKey),
    value,
    version: asSeq(9),
    expiresAtWallMs: asMillis(0),
  })
  // The key of a field has the seq that created its hash, and four bytes before the field's name.
  const field = (createdAt: Seq, name: string) =>
    item(`${collectionPartKeyPrefix(key, createdAt)}${MEMBER_KEY_TYPE_TAGS.hash}1234${name}`)
  const deletedHash = asSeq(3)
  const liveHash = asSeq(7)
  const converter = new LegacyBackupItemConverter()
  const records = [
    item(tombstoneKey(key, deletedHash)),
    field(deletedHash, 'old'),
    field(liveHash, 'a'),
    field(liveHash, 'b'),
  ].flatMap((each) => converter.take(each))
  expect([...records, ...converter.end()]).toEqual([
    {
      key: Buffer.from('h'),
      type: 'hash',
      more: false,
      expiresAt: null,
      members: [
        [Buffer.from('a'), value],
        [Buffer.from('b'), value],
      ],
    },
  ])
})

/** Starts a server with one chain, and flips a bit of a hash and of a plain value in its file. */
async function startDamagedServer(name: string, options: { logger?: Logger; tableBytesMax?: number } = {}) {
  const running = await startServer(name, 'cluster-9', { chains: 1, ...options })
  onTestFinished(running.close)
  const fields = Array.from({ length: 300 }, (_, i) => [`field ${i}`, `value ${i}.`])
  await running.client.hash('hash').set(Object.fromEntries(fields))
  await running.client.put('plain', 'balance=1000')
  await running.server.hosted(asChainId('c0'))?.store.flush()
  for (const text of ['value 150.', 'balance=1000'])
    expect(flipBitInStore(join(folder, name, 'chains', 'c0'), text, 0)).toBe(true)
  return running
}

test('a backup finds damaged values that the table still has, and is taken from the repaired file', async () => {
  const { server, metadata } = await startDamagedServer('repaired')
  const { path, end } = await takeBackup(join(folder, 'repaired.backup'), async () => metadata)
  expect(end.items).toBe(302)
  for (const text of ['value 150.', 'balance=1000']) expect(readFileSync(path).includes(text)).toBe(true)
  const file = server.hosted(asChainId('c0'))?.store
  expect(Buffer.from(file?.get(asKey('plain'))?.value ?? []).toString()).toBe('balance=1000')
})

test('a server with the only copy logs each damaged key that stops a backup, until all are replaced', async () => {
  const lines: string[] = []
  const logger = pino({ level: 'error' }, { write: (line) => lines.push(JSON.parse(line).msg) })
  const { server, client, metadata } = await startDamagedServer('damaged', { logger, tableBytesMax: 0 })
  const backUp = () => takeBackup(join(folder, 'healed.backup'), async () => metadata)

  await expect(backUp()).rejects.toThrow(/the data of c0 on n1 is damaged: .* "Damaged data"/)
  expect(lines).toContain('the key "hash" cannot be read, because it is damaged')
  await client.delete('hash')
  // Wait until the fields are removed in the background, so that only the row of `plain` remains.
  await expect.poll(() => server.hosted(asChainId('c0'))?.store.rowCount).toBe(1)
  await expect(backUp()).rejects.toThrow(/is damaged/)
  expect(lines).toContain('the key "plain" cannot be read, because it is damaged')
  await client.put('plain', 'balance=7')
  expect((await backUp()).end.items).toBe(1)
})

// A backup is stale if it comes from a replica that cannot confirm that it has all writes.
describe('a stale backup', () => {
  const C0 = asChainId('c0')
  /** Returns the options with which `takeBackup` may take a stale backup from this server. */
  const allowStale = ({ server, http }: RunningServer) => ({
    findSurvivors: async () => [{ ...server.status(), httpPort: http.port }],
  })

  test('has the entries of the log, also after a restart, and leaves the store alone', async () => {
    const survivor = await startServer('last', 'cluster-10')
    const key = (name: string) => `{${TAG_OF_C0}}${name}`
    const fields = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`field ${i}`, 'old']))
    for (const name of ['changed', 'deleted', 'kept']) await survivor.client.put(key(name), 'old')
    await survivor.client.hash(key('hash')).set(fields)
    await survivor.client.put(`{${TAG_OF_C1}}`, 'of c1')

    // The tail of c0 never answers, so these writes stay dirty.
    const config = survivor.metadata.chains[0]?.config ?? expect.fail()
    const members = config.members.flatMap((member) => [member, { ...member, server: asServerId('n2') }])
    await survivor.server.learnConfig({ ...config, epoch: asEpoch(2), members })
    const writes = [
      survivor.client.put(key('added'), 'new'),
      survivor.client.put(key('changed'), 'new'),
      survivor.client.delete(key('deleted')),
      survivor.client.put(key('last'), 'new'),
      survivor.client.hash(key('hash')).set({ 'field 7': 'new', further: 'new' }),
    ]
    void Promise.allSettled(writes)
    await expect.poll(() => survivor.server.hosted(C0)?.status.dirty).toBe(writes.length)

    /** Takes a stale backup and checks its restore. Returns, by chain, whether its copy is stale. */
    const backUpAndRestore = async (running: RunningServer, label: string) => {
      const file = join(folder, `${label}.backup`)
      await expect(takeBackup(file, async () => running.metadata)).rejects.toThrow('c0 could not be copied')
      await takeBackup(file, async () => running.metadata, allowStale(running))
      // The backup has neither committed the dirty writes, nor put them into the store.
      expect(running.server.hosted(C0)?.status.dirty).toBe(writes.length)
      expect(running.server.hosted(C0)?.store.get(asKey(key('added')))).toBeNull()

      const { client, close } = await startServer(label, label, { chains: 1 })
      onTestFinished(close)
      const restored = await restoreKeys(await openBackup(file), client, { outstandingMax: 8 })
      expect(restored.stored).toBe(6) // added, changed, kept, last, hash, and the key of c1
      const expectedValues = { added: 'new', changed: 'new', deleted: undefined, kept: 'old', last: 'new' }
      for (const [name, value] of Object.entries(expectedValues))
        expect((await client.get(key(name)))?.text(), name).toBe(value)
      const expectedFields = { 'field 6': 'old', 'field 7': 'new', further: 'new' }
      for (const [field, value] of Object.entries(expectedFields))
        expect(String(await client.hash(key('hash')).get(field)), field).toBe(value)

      const { head: header, chains } = await readAndVerifyBackup(await openBackup(file))
      expect(header.isStale).toBe(true)
      return Object.fromEntries(chains.map(({ chain, isStale }) => [chain, isStale ? 'stale' : 'current']))
    }

    // Without a session, the replica refuses strong reads at once, so the test need not wait for timeouts.
    survivor.server.replicas.stepChain(C0, { type: 'session-lost' })
    expect(await backUpAndRestore(survivor, 'from-running')).toEqual({ c0: 'stale', c1: 'current' })

    // The restarted server gets no configurations, so it cannot confirm c1 either.
    await survivor.close()
    const restarted = await startServer('last', 'cluster-10', { isAdmitted: false })
    onTestFinished(restarted.close)
    expect(await backUpAndRestore(restarted, 'from-restarted')).toEqual({ c0: 'stale', c1: 'stale' })
  })

  test('is not taken if a member confirms that it has all writes, or is only busy', async () => {
    const intact = await startServer('intact', 'cluster-11', { chains: 1 })
    onTestFinished(intact.close)
    // A stale backup would have `BACKUP_FORMAT_WITH_WARNINGS`.
    const { head: header } = await takeBackup(
      join(folder, 'confirmed'),
      async () => intact.metadata,
      allowStale(intact),
    )
    expect(header.format).toBe(BACKUP_FORMAT_VERSION)
    expect(header.isStale).toBeUndefined()

    // Now n1 only answers that it is busy. The backup fails, and does not fall back to a stale copy.
    let refusal = { status: BACKUP_BUSY_STATUS, headers: {} }
    const busy = createServer((_, response) =>
      response.writeHead(refusal.status, refusal.headers).end('busy'),
    )
    await new Promise<void>((resolve) => void busy.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => void busy.close())
    const servers = new Map([['n1', { host: '127.0.0.1', httpPort: (busy.address() as AddressInfo).port }]])
    const readMetadata = async () => ({ ...intact.metadata, servers })
    await expect(takeBackup(join(folder, 'busy'), readMetadata, allowStale(intact))).rejects.toThrow(
      'n1: busy',
    )
    refusal = { status: 503, headers: { 'retry-after': '1' } } // the server is still loading the users
    await expect(takeBackup(join(folder, 'busy'), readMetadata, allowStale(intact))).rejects.toThrow(
      'n1: busy',
    )
  })

  test('names a chain without a copy, in the format that has warnings', async () => {
    const survivor = await startServer('half', 'cluster-12')
    onTestFinished(survivor.close)
    // The server reports that it has no data of c0 on its disk.
    vi.spyOn(survivor.server.hosted(C0) ?? expect.fail(), 'held', 'get').mockReturnValue(null)
    survivor.server.loseSession()
    const file = join(folder, 'half.backup')
    await takeBackup(file, async () => survivor.metadata, allowStale(survivor))
    const { head: header } = await readAndVerifyBackup(await openBackup(file))
    expect(header).toMatchObject({
      isStale: true,
      chains: ['c1'],
      chainsLeftOut: ['c0'],
      format: BACKUP_FORMAT_WITH_WARNINGS,
    })
  })
})

test('a backup names a restore that begins while the chains are copied', async () => {
  const { metadata, close } = await startServer('restoring', 'cluster-13', { chains: 1 })
  onTestFinished(close)
  const restore = { backup: 'monday', takenAt: '2030-01-01', part: { type: 'keys', prefix: null } }
  // The first look finds no restore, and every later one finds it. So the backup has to begin again.
  const readRestores = vi.fn().mockResolvedValueOnce([]).mockResolvedValue([restore])
  const file = join(folder, 'restoring.backup')
  const { head: header } = await takeBackup(file, async () => metadata, { readRestores })
  expect(header.unfinishedRestores).toEqual([restore])
})
